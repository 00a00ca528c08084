//go:build unix

package wholetest

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// Admission lets all of them start, as after an outage. Their 19,200 prepares are in flight together. They need 8 fsyncs of virtual time,
// and 20 if nodes take only 4,096 calls and the others are sent again.
func TestCrowdOfWideTransactionsLosesNoCall(t *testing.T) {
	tier.Long(t)
	const partitions, transactions = 32, 600
	s := distantShape(3, partitions, 300*time.Microsecond)
	s.cores = unbounded
	s.fsync = 40 * time.Millisecond
	playScript(t, s, func(w *world) {
		c, ctx := w.newPlainClient(1, w.nodes[0]), w.within(patience)
		write := func(i int) {
			var ops []string
			for k := range 4 * partitions {
				ops = append(ops, fmt.Sprintf(`{"op":"put","key":"%d/%d","value":""}`, i, k))
			}
			if !c.succeeds(ctx, http.MethodPost, api.PathTxn, []byte(`{"then":[`+strings.Join(ops, ",")+"]}")) {
				w.fail("transaction %d has failed", i)
			}
		}
		began := time.Now()
		var all sync.WaitGroup
		for i := range transactions {
			all.Go(func() { write(i) })
		}
		all.Wait()
		if took := time.Since(began); took > 12*s.fsync {
			w.fail("they have taken %v", took)
		}
	})
}

// Computing is free here, and no two transactions share a key. So twice the callers must commit nearly twice as much.
func TestDistanceCostsWideTransactionsNoRate(t *testing.T) {
	tier.Long(t)
	runScript(t, distantShape(3, 64, 150*time.Microsecond), func(w *world) {
		w.enlarge(distances{equal, 200 * time.Millisecond})
		if w.form(); !w.makeWhole() {
			return
		}
		w.pass(10 * time.Second)
		c := w.oneAttemptAt(w.nodes[0])
		var serial atomic.Int64
		count := func(callers int) int64 {
			var commits atomic.Int64
			defer repeatRequests(w, callers, func(ctx context.Context, _ int) {
				txn := client.NewTxn()
				for range 60 {
					txn.Put(fmt.Sprint("k/", serial.Add(1)), nil)
				}
				if _, err := c.Transact(ctx, txn); err == nil {
					commits.Add(1)
				}
			})()
			w.pass(3 * time.Second)
			commits.Store(0)
			w.pass(4 * time.Second)
			return commits.Load()
		}
		few, many := count(45), count(90)
		t.Logf("commits in 4 s: %d with 45 callers, %d with 90", few, many)
		if many < few*16/10 {
			t.Error("transactions wait at an idle node")
		}
	})
}
