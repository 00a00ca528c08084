//go:build unix

package wholetest

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/feature"
)

// A joining node is unavailable, or answers at the cluster's feature level. It is far away, so that its first stream and its replica of
// the metadata come long after its admission.
func TestJoiningNodeServesOnlyAtTheClustersLevel(t *testing.T) {
	notYet := func(err error) bool { return errors.Is(err, client.ErrUnavailable) || errors.Is(err, api.ErrNotReady) }
	script(t, func(w *world) {
		n := w.join()
		for _, other := range w.nodes[:3] {
			w.net.SetDistance(n.ip, other.ip, 100*time.Millisecond)
		}
		var requests sync.WaitGroup
		var served atomic.Bool
		for i, end := 0, w.now()+patience; !served.Load() && w.now() < end; i++ {
			c := w.newClient(w.desk, client.Config{Nodes: []string{n.http()}, Direct: true, MaxAttempts: 1})
			ctx := w.within(patience)
			requests.Go(func() {
				if cl, err := c.Cluster(ctx); err == nil && (cl.Upgrade == nil || cl.Upgrade.Level != uint32(feature.Newest)) {
					w.fail("the node describes the upgrade as %+v", cl.Upgrade)
				}
			})
			requests.Go(func() {
				for _, err := range c.List(ctx, client.ListOptions{Prefix: "none/", Snapshot: true}) {
					if !notYet(err) {
						w.fail("snapshot: %v", err)
					}
				}
			})
			requests.Go(func() {
				key := fmt.Sprint("k", i)
				first, err := c.Put(ctx, key, nil, client.IdempotencyKey(key))
				if notYet(err) {
					return
				}
				again, errAgain := w.nodes[0].admin.Put(ctx, key, nil, client.IdempotencyKey(key))
				if err != nil || errAgain != nil || again.Version != first.Version {
					w.fail("put with an idempotency key: %v, %v; repeated: %v, %v", first, err, again, errAgain)
				}
				served.Store(true)
			})
			w.pass(25 * time.Millisecond)
		}
		if requests.Wait(); !served.Load() {
			w.fail("the node has served no put")
		}
	})
}
