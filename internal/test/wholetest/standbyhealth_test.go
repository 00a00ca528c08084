//go:build unix

package wholetest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/metric"
)

// wantHealth waits until a node has exactly these problems, and says a text.
func (w *world) wantHealth(n *node, text string, codes ...string) {
	err := w.awaitUntil(time.Now().Add(5*time.Second), func() error {
		h, err := n.admin.Health(w.within(patience))
		var got []string
		for _, p := range h.Problems {
			got = append(got, p.Code)
		}
		if err == nil && (!slices.Equal(got, codes) || !strings.Contains(fmt.Sprint(h), text)) {
			return fmt.Errorf("health says %+v; want %v and %q", h, codes, text)
		}
		return err
	})
	if err != nil {
		w.fail("%v", err)
	}
}

func (w *world) metricOf(n *node, name string) float64 {
	all := n.process.node.Load().Local(w.within(patience)).Metrics()
	return all[slices.IndexFunc(all, func(s metric.Sample) bool { return s.Name == name })].Value
}

func TestWhatOperatorsSeeOfAStandby(t *testing.T) {
	restoreScript(t, 2, func(w *world) {
		file, n := w.backupOfKeys(10) // and a probe for each partition
		c, step := n.admin, api.StandbyStep{To: api.StandbyPoint{Cursor: "a", Time: time.Now()}}
		if _, err := c.LoadStandby(w.within(time.Minute), step, bytes.NewReader(file[:len(file)-10])); !errors.Is(err, client.ErrInvalid) {
			w.fail("a step that was cut off: %v", err)
		}
		w.wantHealth(n, "0 of about 12 keys are loaded", "standby_behind")
		_, err := c.LoadStandby(w.within(time.Minute), step, bytes.NewReader(file))
		w.must(err)
		w.wantHealth(n, "This standby is ready to take over. Its data is")
		if _, err := c.Get(w.within(time.Minute), "k"); !errors.Is(err, client.ErrRestoring) || !strings.Contains(err.Error(), "is a standby") {
			w.fail("a read: %v", err)
		}

		w.pass(time.Minute)
		w.must(c.ReportStandby(w.within(patience), 50*time.Second, "its counts differ"))
		w.wantHealth(n, "seconds old", "standby_failing", "standby_behind")
		lag, restoring := w.metricOf(n, "ringkv_standby_lag_seconds"), w.metricOf(n, "ringkv_restoring")
		if lag != time.Since(step.To.Time.Truncate(time.Millisecond)).Seconds() || restoring != 0 {
			w.fail("the lag is %v s after %v, and ringkv_restoring is %v", lag, time.Since(step.To.Time), restoring)
		}
		w.must(n.process.node.Load().Ready(w.within(patience)))

		_, err = c.PromoteStandby(w.within(patience), "a", api.Promotion{Created: time.Now(), Force: true})
		w.must(err)
		w.wantHealth(n, "no archive since its promotion", "archive_behind")
		w.must(c.ReportArchive(w.within(patience), "site-b", 0, time.Hour))
		w.wantHealth(n, "All is well.")
		_, err = c.Suspend(w.within(patience))
		w.must(err)
		w.wantHealth(n, "The cluster is suspended.", "suspended")
	})
}

func TestAgeOfARestorePointFromTheFuture(t *testing.T) {
	restoreScript(t, 2, func(w *world) {
		file, n := w.backupOfKeys(10)
		step := api.StandbyStep{To: api.StandbyPoint{Cursor: "a", Time: time.Now().Add(2 * time.Hour)}}
		_, err := n.admin.LoadStandby(w.within(time.Minute), step, bytes.NewReader(file))
		w.must(err)
		w.wantHealth(n, "120 minutes in the future", "standby_clock")
		w.pass(2 * time.Minute)
		w.wantHealth(n, "2 minutes old", "standby_clock", "standby_behind")
		s, err := n.admin.StandbyProgress(w.within(patience))
		w.must(err)
		lag, failing := w.metricOf(n, "ringkv_standby_lag_seconds"), w.metricOf(n, "ringkv_standby_failing")
		if s.AgeMs < 120_000 || lag < 120 || failing != 1 {
			w.fail("after two minutes the age is %d ms, the lag %v s, and ringkv_standby_failing is %v", s.AgeMs, lag, failing)
		}
	})
}
