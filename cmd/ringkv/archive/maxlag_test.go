package archive_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
)

// No archiver runs for three days. It is started again after the mistake, and the operator asks for the minute before that.
func TestTimeInAnOutageIsRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(5)
		w.stop()
		for range 72 {
			w.work(1)
			w.pass(time.Hour)
		}
		asked := time.Now()
		w.pass(time.Minute)
		w.cluster.put("key/1", "the mistake", 0)
		w.start()
		w.work(5)
		if m, err := w.open().Moment(archive.At(asked)); err == nil {
			t.Errorf("--at takes a moment that is %v older; status shows %d span", asked.Sub(m.Time).Round(time.Minute), len(w.open().Spans()))
		}
	})
}

// restartAfter lets the next file follow the last one by step. The last must be the first of its archiver.
func (w *world) restartAfter(step time.Duration) {
	w.stop()
	w.pass(step - 100*time.Millisecond)
	w.start()
}

func (w *world) lagRecords() []string {
	return slices.DeleteFunc(w.target.names(""), func(name string) bool { return !strings.HasPrefix(name, "max-lag-") })
}

// The cluster is idle, so all files have one number.
func TestEachStepHasTheMaxLagOfItsStart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		for _, c := range []struct {
			maxLag, step   time.Duration
			spans, records int
		}{
			{time.Minute, 2 * time.Minute, 1, 1},
			{time.Minute, 2*time.Minute + time.Millisecond, 2, 1},
			{time.Hour, time.Hour, 2, 2},
			{2500 * time.Millisecond, 5 * time.Second, 2, 3},
			{2500 * time.Millisecond, 6 * time.Second, 3, 3},
		} {
			w.MaxLag = c.maxLag
			w.restartAfter(c.step)
			w.hasSpans(c.spans)
			if got := w.lagRecords(); len(got) != c.records {
				t.Errorf("%+v: %v", c, got)
			}
		}
	})
}

func TestStepsBeforeTheFirstRecordEndNoSpan(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		inside := time.Now().Add(time.Minute)
		w.start()
		w.restartAfter(time.Hour)
		w.stop()
		delete(w.target.files, w.lagRecords()[0]) // as release 0.4.0 has left it
		w.hasSpans(1)
		w.restartAfter(time.Hour)
		w.hasSpans(2)
		w.hasFulls(1)
		w.restore(archive.At(inside))
	})
}

func TestRefusalNamesBothSidesOfEachOutage(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.key = newKey(t)
		w.start()
		for range 8 {
			w.cluster.put("key", "value", 0)
			w.restartAfter(time.Hour)
		}
		spans := w.hasSpans(9)
		for i, name := range w.target.names(".changes") {
			before, after := spans[i].To, spans[i+1].From
			_, _, err := w.extract(archive.At(before.Add(time.Millisecond)))
			wantError(t, err, archive.ErrNoMoment, archive.FormatTime(before), archive.FormatTime(after))
			w.restore(archive.At(after))
			w.restore(archive.Number(numberOf(name)))
		}
		if c, err := archive.List(t.Context(), w.target); err != nil || !slices.Equal(c.Spans(), spans) {
			t.Errorf("status without the key has other spans: %v", err)
		}
	})
}

func TestMaxLagOutlastsPruning(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.FullEvery, w.Keep = 20*time.Second, 0
		w.start()
		w.work(22)
		w.hasFulls(1)
		w.skew.Store(int64(time.Hour)) // a jump of the clock looks like an outage
		w.work(2)
		w.hasSpans(2)
		w.isCurrent()
	})
}
