//go:build unix

package wholetest

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/tier"
	"github.com/ringkv/ringkv/ring"
)

// Two nodes each lead a hot stock, and the SDK sends them its orders. Six clients move units between the two stocks. Their locks may slow
// the orders, but the stocks must not stand still in one deadlock after the other.
func TestTransfersBetweenTwoHotKeysDoNotStopThem(t *testing.T) {
	tier.Long(t)
	playScript(t, distantShape(3, 16, 150*time.Microsecond), func(w *world) {
		w.enlarge(distances{equal, 2 * time.Millisecond})
		w.pass(8 * time.Second)
		r, err := ring.New(w.shape.partitions)
		w.must(err)
		var stocks []string
		for i, leaders := 0, w.leaders(w.nodes[0]); len(stocks) < 2; i++ {
			if key := fmt.Sprint("stock", i); leaders[r.Partition([]byte(key))] == w.nodes[len(stocks)].name {
				stocks = append(stocks, key)
			}
		}
		app := w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{w.nodes[0].http()}})
		var serial, orders atomic.Int64
		defer repeatRequests(w, 32, func(ctx context.Context, i int) {
			if _, err := app.Transact(ctx, client.NewTxn().Add(stocks[i%2], -1).Put(fmt.Sprint("order/", serial.Add(1)), nil)); err == nil {
				orders.Add(1)
			}
			time.Sleep(10 * time.Millisecond)
		})()
		w.pass(time.Second)
		orders.Store(0)
		w.pass(time.Second)
		alone := orders.Load()

		defer repeatRequests(w, 6, func(ctx context.Context, i int) {
			_, _ = app.Transact(ctx, client.NewTxn().Add(stocks[i%2], -1).Add(stocks[1-i%2], 1))
		})()
		orders.Store(0)
		w.pass(6 * time.Second)
		beside := orders.Load() / 6
		if t.Logf("orders a second: %d alone, %d beside the transfers", alone, beside); beside < alone/4 {
			w.fail("six clients cut the orders from %d a second to %d", alone, beside)
		}
	})
}
