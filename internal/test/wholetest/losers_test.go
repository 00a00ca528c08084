//go:build unix

package wholetest

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// Each caller has a client of its own, reads two of 20 keys, and writes them. Computing is free here, so only the waiting rules limit them.
func TestCrowdThatReadsAndThenWritesGetsAsMuchDone(t *testing.T) {
	tier.Long(t)
	playScript(t, distantShape(3, 16, 150*time.Microsecond), func(w *world) {
		w.enlarge(distances{equal, 20 * time.Millisecond})
		w.pass(8 * time.Second)
		var commits atomic.Int64
		draws := newSharedDraws(t)
		start := func(callers int) (stop func()) {
			apps := make([]*client.Client, callers)
			for i := range apps {
				apps[i] = w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{w.nodes[i%3].http()}})
			}
			return repeatRequests(w, callers, func(ctx context.Context, i int) {
				ctx, cancel := context.WithTimeout(ctx, 6*time.Second)
				defer cancel()
				accounts := draws.perm(20)[:2]
				if apps[i].Txn(ctx, func(tx *client.Tx) error {
					for _, account := range accounts {
						key := fmt.Sprint("account/", account)
						value, err := tx.Get(ctx, key)
						if err != nil {
							return err
						}
						n, _ := strconv.Atoi(string(value))
						tx.Put(key, []byte(strconv.Itoa(n+1)))
					}
					return nil
				}) == nil {
					commits.Add(1)
					return
				}
				time.Sleep(time.Second/2 + draws.pause(time.Second))
			})
		}
		defer start(16)()
		w.pass(10 * time.Second)
		few := commits.Load()
		defer start(400)()
		w.pass(5 * time.Second)
		commits.Store(0)
		w.pass(10 * time.Second)
		if t.Logf("commits in 10 s: %d by 16 callers, %d by 416", few, commits.Load()); commits.Load() < few*7/10 {
			w.fail("16 callers commit %d times, and 416 callers %d times", few, commits.Load())
		}
	})
}
