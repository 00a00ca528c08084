//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// A crowd makes transfers through the SDK with its defaults, and nothing is broken. What cannot finish in its time must be refused, so that
// the caller knows that nothing has happened.
func TestCrowdWithDeadlinesLearnsItsOutcomes(t *testing.T) {
	tier.Long(t)
	draws := newSharedDraws(t)
	playScript(t, distantShape(3, 16, 150*time.Microsecond), func(w *world) {
		w.enlarge(distances{equal, 100 * time.Millisecond})
		w.pass(8 * time.Second)
		app := w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{w.nodes[0].http()}})
		var calls, unknown atomic.Int64
		defer repeatRequests(w, 200, func(ctx context.Context, _ int) {
			limited, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			pair := draws.perm(20)
			_, err := app.Transact(limited, client.NewTxn().Add(fmt.Sprint("account/", pair[0]), -1).Add(fmt.Sprint("account/", pair[1]), 1))
			if calls.Add(1); errors.Is(err, client.ErrUnknownOutcome) {
				unknown.Add(1)
			}
			if err != nil {
				time.Sleep(draws.pause(time.Second))
			}
		})()
		w.pass(20 * time.Second)
		if t.Logf("%d of %d outcomes are unknown", unknown.Load(), calls.Load()); unknown.Load() > calls.Load()/50 {
			w.fail("%d of %d outcomes are unknown, without any fault", unknown.Load(), calls.Load())
		}
	})
}

// The same holds for 2,000 callers that share a client and read before they write.
func TestCrowdOfTxnCallersLearnsItsOutcomes(t *testing.T) {
	tier.Long(t)
	draws := newSharedDraws(t)
	playScript(t, distantShape(3, 16, 150*time.Microsecond), func(w *world) {
		w.enlarge(distances{equal, 100 * time.Millisecond})
		w.pass(8 * time.Second)
		app := w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{w.nodes[0].http()}})
		var calls, commits, unknown atomic.Int64
		defer repeatRequests(w, 2000, func(ctx context.Context, _ int) {
			time.Sleep(draws.pause(time.Second))
			limited, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			err := app.Txn(limited, func(tx *client.Tx) error {
				for _, i := range draws.perm(20)[:2] {
					if _, err := tx.Get(limited, fmt.Sprint("account/", i)); err != nil {
						return err
					}
					tx.Put(fmt.Sprint("account/", i), nil)
				}
				return nil
			})
			if calls.Add(1); errors.Is(err, client.ErrUnknownOutcome) {
				unknown.Add(1)
			} else if err == nil {
				commits.Add(1)
			}
		})()
		w.pass(12 * time.Second)
		t.Logf("%d calls, %d commits, %d unknown outcomes", calls.Load(), commits.Load(), unknown.Load())
		if commits.Load() == 0 || unknown.Load() > calls.Load()/100 {
			w.fail("want commits, and at most 1 %% of unknown outcomes")
		}
	})
}
