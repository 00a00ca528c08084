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

// Wide transactions of another node lock the stock, and have a participant in common with almost every order. An order locks no contended
// key, so it cannot deadlock with them, and must keep its place.
func TestOrdersWaitBehindWideTransactions(t *testing.T) {
	tier.Long(t)
	playScript(t, distantShape(3, 4, 150*time.Microsecond), func(w *world) {
		w.enlarge(distances{equal, 20 * time.Millisecond})
		w.pass(8 * time.Second)
		r, err := ring.New(w.shape.partitions)
		w.must(err)
		stock := "stock"
		for r.Partition([]byte(stock)) != 0 {
			stock += "s"
		}
		shop, office := w.oneAttemptAt(w.nodes[0]), w.oneAttemptAt(w.nodes[1])
		var serial, orders, attempts, failed atomic.Int64
		defer repeatRequests(w, 6, func(ctx context.Context, _ int) {
			if result, err := shop.Transact(ctx, client.NewTxn().Add(stock, -1).Put(fmt.Sprint("order/", serial.Add(1)), nil)); err == nil {
				orders.Add(1)
				attempts.Add(int64(result.Attempts))
			} else {
				failed.Add(1)
			}
		})()
		w.pass(3 * time.Second)
		defer repeatRequests(w, 4, func(ctx context.Context, _ int) {
			wide := client.NewTxn().Add(stock, 1)
			for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
				wide.Add(key, 1)
			}
			_, _ = office.Transact(ctx, wide)
		})()
		orders.Store(0)
		attempts.Store(0)
		w.pass(5 * time.Second)
		t.Logf("%d orders commit in %d attempts, and %d fail", orders.Load(), attempts.Load(), failed.Load())
		if failed.Load() > 0 || attempts.Load() >= 2*orders.Load() {
			w.fail("%d orders fail, and %d others need %d attempts", failed.Load(), orders.Load(), attempts.Load())
		}
	})
}
