//go:build unix

package wholetest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/seed"
)

// Transfers between two accounts wait for each other in a lock queue. None is stuck, and none fails. A snapshot must find a moment.
func TestSnapshotBesideAQueueOfTransfers(t *testing.T) {
	for _, c := range []struct {
		roundTrip time.Duration
		clients   int
	}{{2 * time.Millisecond, 32}, {100 * time.Millisecond, 8}} {
		t.Run(c.roundTrip.String(), func(t *testing.T) {
			s := distantShape(3, 16, 150*time.Microsecond)
			s.fsync = 2 * time.Millisecond
			playScript(t, s, func(w *world) {
				w.enlarge(distances{equal, c.roundTrip})
				w.pass(8 * time.Second) // the nodes measure the distance
				app := w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{w.nodes[0].http()}})
				defer repeatRequests(w, c.clients, func(ctx context.Context, _ int) {
					if _, err := app.Transact(ctx, client.NewTxn().Add("acct/0", -1).Add("acct/1", 1)); err != nil && ctx.Err() == nil {
						w.fail("a transfer: %v", err)
					}
				})()
				w.pass(3 * time.Second)
				began := w.now()
				for _, err := range app.List(w.within(w.timeOf(snapshotLimit)), client.ListOptions{Prefix: "acct/", Snapshot: true}) {
					if err != nil {
						w.fail("a snapshot of two keys, after %v: %v", w.now()-began, err)
					}
				}
			})
		})
	}
}

// No two transfers share a key. Each has a second, five times what it needs. So a snapshot must not delay it for long.
func TestFarSnapshotBesideWritersWithADeadline(t *testing.T) {
	const roundTrip = 100 * time.Millisecond
	playScript(t, distantShape(3, 16, 150*time.Microsecond), func(w *world) {
		w.enlarge(distances{equal, roundTrip})
		w.pass(8 * time.Second)
		app := w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{w.nodes[0].http()}})
		rng := seed.Rand(w.t)
		defer repeatRequests(w, 32, func(ctx context.Context, i int) {
			turn, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err := app.Transact(turn, client.NewTxn().Add(fmt.Sprint("acct/a", i), -1).Add(fmt.Sprint("acct/b", i), 1))
			if err != nil && ctx.Err() == nil {
				w.fail("a transfer: %v", err)
			}
			time.Sleep(seed.N(rng, 2*roundTrip))
		})()
		for i := 0; i < 5 && !w.failed(); i++ {
			w.pass(2 * time.Second)
			for _, err := range app.List(w.within(w.timeOf(snapshotLimit)), client.ListOptions{Prefix: "acct/", Snapshot: true}) {
				if err != nil {
					w.fail("snapshot %d: %v", i+1, err)
				}
			}
		}
	})
}
