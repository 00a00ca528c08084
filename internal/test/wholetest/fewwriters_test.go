//go:build unix

package wholetest

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// Eight programs each change one key about every 3 s, by a function that takes 200 ms. That is no crowd, and the nodes are idle. A caller
// that loses a few times by chance must not sleep for many seconds.
func TestFewWritersWaitBriefly(t *testing.T) {
	tier.Long(t)
	draws := newSharedDraws(t)
	playScript(t, distantShape(3, 4, 150*time.Microsecond), func(w *world) {
		apps := make([]*client.Client, 8)
		for i := range apps {
			apps[i] = w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{w.nodes[i%3].http()}})
		}
		var (
			mu   sync.Mutex
			took []time.Duration
		)
		stop := repeatRequests(w, len(apps), func(ctx context.Context, i int) {
			time.Sleep(draws.pause(6 * time.Second))
			ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
			defer cancel()
			began := time.Now()
			_ = apps[i].Txn(ctx, func(tx *client.Tx) error {
				_, err := tx.Get(ctx, "document")
				time.Sleep(200 * time.Millisecond)
				tx.Put("document", nil)
				return err
			})
			mu.Lock()
			defer mu.Unlock()
			took = append(took, time.Since(began))
		})
		w.pass(15 * time.Minute) // the SDK draws its pauses without a seed, and a percentile of fewer calls varies too much
		stop()
		slices.Sort(took)
		p99 := took[len(took)*99/100]
		if t.Logf("%d calls: p99 %v, longest %v", len(took), p99, took[len(took)-1]); p99 > 4*time.Second {
			w.fail("one call in 100 takes %v, and the longest %v", p99, took[len(took)-1])
		}
	})
}
