//go:build unix

package wholetest

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
)

// One node is 100 ms away. Six clients buy with 2pc, so they lock the stock one after the other. That queue moves, and nothing is broken. The
// orders of the other buyers must keep their places in it.
func TestLastAgentsWaitBehindHealthyHoldersAtADistance(t *testing.T) {
	tier.Long(t)
	playScript(t, distantShape(3, 16, 150*time.Microsecond), func(w *world) {
		w.enlarge(distances{oneFarNode, 100 * time.Millisecond})
		w.pass(8 * time.Second)
		r, err := ring.New(w.shape.partitions)
		w.must(err)
		var stock string
		for i, leaders := 0, w.leaders(w.nodes[0]); stock == "" || leaders[r.Partition([]byte(stock))] != w.nodes[0].name; i++ {
			stock = fmt.Sprint("stock", i)
		}
		apps := []*client.Client{w.oneAttemptAt(w.nodes[0]), w.oneAttemptAt(w.nodes[1]), w.oneAttemptAt(w.nodes[2])}
		var serial, committed, failed, attempts atomic.Int64
		order := func(opts ...client.TxnOption) *client.Txn {
			n := serial.Add(1)
			return client.NewTxn(opts...).Add(stock, -1).Add(fmt.Sprint("wallet/", n), -1).Put(fmt.Sprint("order/", n), nil)
		}
		defer repeatRequests(w, 20, func(ctx context.Context, _ int) {
			if result, err := apps[0].Transact(ctx, order()); err == nil {
				committed.Add(1)
				attempts.Add(int64(result.Attempts))
			} else {
				failed.Add(1)
			}
			time.Sleep(200 * time.Millisecond)
		})()
		w.pass(8 * time.Second)
		defer repeatRequests(w, 6, func(ctx context.Context, i int) { _, _ = apps[i%3].Transact(ctx, order(client.Protocol("2pc"))) })()
		committed.Store(0)
		failed.Store(0)
		attempts.Store(0)
		w.pass(time.Minute)
		t.Logf("%d orders commit in %d attempts, and %d fail", committed.Load(), attempts.Load(), failed.Load())
		if failed.Load() > 0 || attempts.Load() > committed.Load()*3/2 {
			w.fail("%d orders fail, and %d others need %d attempts", failed.Load(), committed.Load(), attempts.Load())
		}
	})
}
