//go:build unix

package wholetest

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/tier"
)

// Admission lets all of them start, as after an outage. Their 4,800 prepares would exceed the calls that nodes take from each other.
func TestWideTransactionsTakeTurns(t *testing.T) {
	tier.Long(t)
	const partitions, transactions, fitting = 32, 150, 64
	s := distantShape(3, partitions, 300*time.Microsecond)
	s.cores, s.fsync = unbounded, 40*time.Millisecond
	playScript(t, s, func(w *world) {
		c, ctx := w.newPlainClient(1, w.nodes[0]), w.within(patience)
		var all sync.WaitGroup
		defer all.Wait()
		for i := range transactions {
			var ops []string
			for k := range 8 * partitions {
				ops = append(ops, fmt.Sprintf(`{"op":"put","key":"%d/%d","value":""}`, i, k))
			}
			all.Go(func() {
				if !c.succeeds(ctx, http.MethodPost, api.PathTxn, []byte(`{"then":[`+strings.Join(ops, ",")+"]}")) {
					w.fail("transaction %d has failed", i)
				}
			})
		}
		time.Sleep(s.fsync / 4) // all have arrived, and none has its votes
		resp, err := c.send(ctx, http.MethodGet, api.PathMetrics, nil)
		w.must(err)
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		w.must(err)
		_, rest, _ := strings.Cut(string(text), "\nringkv_transactions_running ")
		var running int
		if _, err := fmt.Sscan(rest, &running); err != nil || running < fitting || running > fitting*3/2 {
			w.fail("%d transactions run, want about %d: %v", running, fitting, err)
		}
	})
}
