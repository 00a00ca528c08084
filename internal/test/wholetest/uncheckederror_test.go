//go:build unix

package wholetest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// A leader is cut off. The others elect a new one, which acknowledges a deposit. Calls that begin afterwards must not report an empty
// account.
func TestTxnReturnsNoErrorOfAnUncheckedRead(t *testing.T) {
	errEmpty := errors.New("the account is empty")
	playScript(t, distantShape(3, 4, time.Millisecond), func(w *world) {
		app := w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{w.nodes[0].http()}})
		for range 10 {
			_, err := app.Put(w.within(patience), "account", []byte("0"))
			w.must(err)
			leader, others := w.leaderOf("account")
			near := w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{leader.http()}, Direct: true})
			_, err = near.Get(w.within(patience), "account")
			w.must(err)
			w.cutBetween([]*node{leader}, others)
			for err = errEmpty; err != nil; w.pass(10 * time.Millisecond) {
				_, err = others[0].admin.Put(w.within(100*time.Millisecond), "account", []byte("100"))
			}
			var calls sync.WaitGroup
			var wrong atomic.Pointer[error]
			for range 8 {
				calls.Go(func() {
					ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Second)
					defer cancel()
					err := near.Txn(ctx, func(tx *client.Tx) error {
						balance, err := tx.Get(ctx, "account")
						if string(balance) == "0" {
							return errEmpty
						}
						return err
					})
					if errors.Is(err, errEmpty) {
						wrong.Store(&err)
					}
				})
			}
			calls.Wait()
			w.mendNetwork()
			if err := wrong.Load(); err != nil {
				t.Errorf("the deposit was acknowledged before the call, but errors.Is(err, errEmpty) is true: %v", *err)
				return
			}
			w.pass(30 * time.Second)
		}
	})
}
