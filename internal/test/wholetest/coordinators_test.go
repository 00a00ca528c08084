//go:build unix

package wholetest

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// Computing takes no virtual time. So admission makes a leader busy here: with a twentieth of a core, it runs few transactions at once.
// All nodes then complete equally many, although the longest queue is at the leader.
func TestOtherNodesCoordinateForABusyLeader(t *testing.T) {
	for _, c := range []struct {
		name                          string
		replicas, partitions, callers int
		cores                         float64
		roundTrip                     time.Duration
		least, most                   float64 // of the transactions at the leader
	}{
		{"busy leader", 3, 1, 48, 0.05, 300 * time.Microsecond, 0.3, 0.5},
		{"one replica", 1, 1, 48, 0.05, 300 * time.Microsecond, 1, 1},
		{"two replicas", 2, 1, 48, 0.05, 300 * time.Microsecond, 0.45, 0.67},
		{"five replicas", 5, 1, 48, 0.05, 300 * time.Microsecond, 0.18, 0.34},
		{"few callers", 3, 1, 4, 0.05, 300 * time.Microsecond, 1, 1},
		{"idle leader at a distance", 3, 1, 48, 2, 100 * time.Millisecond, 0.99, 1},
		{"several partitions", 3, 8, 48, 0.05, 300 * time.Microsecond, 1, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := distantShape(max(c.replicas, 3), c.partitions, c.roundTrip)
			s.replicas = c.replicas
			s.cores = c.cores
			s.fsync = 5 * time.Millisecond
			playScript(t, s, func(w *world) {
				lasts := max(time.Second, 60*c.roundTrip)
				if got := w.partAtLeader(c.callers, func() { w.pass(lasts) }); got < c.least || got > c.most {
					w.fail("the leader has coordinated %.3f of the transactions, want %v to %v", got, c.least, c.most)
				}
			})
		})
	}
}

// A follower that coordinates for the leader loses its replica to a fourth node. No transaction may fail.
func TestCoordinatorOfABusyLeaderIsDrained(t *testing.T) {
	s := distantShape(4, 1, 300*time.Microsecond)
	s.cores = 0.05
	s.fsync = 5 * time.Millisecond
	playScript(t, s, func(w *world) {
		replicas := func() []string {
			at, err := w.nodes[0].admin.Locate(w.within(patience), "{shop}")
			w.must(err)
			return at.Replicas
		}
		_, others := w.leaderOf("{shop}")
		follower := others[slices.IndexFunc(others, func(n *node) bool { return slices.Contains(replicas(), n.name) })]
		got := w.partAtLeader(48, func() {
			w.pass(300 * time.Millisecond)
			w.drainNode(follower)
			w.timed("the move", patience, func() error {
				if slices.Contains(replicas(), follower.name) {
					return fmt.Errorf("%v still has a replica", follower)
				}
				return nil
			})
			w.pass(500 * time.Millisecond)
		})
		if got > 2.0/3 {
			w.fail("the leader has coordinated %.3f of the transactions, want at most two thirds", got)
		}
	})
}

// partAtLeader has callers of one client add within one partition until meanwhile returns. It returns the part of their transactions that
// the partition's leader has got.
func (w *world) partAtLeader(callers int, meanwhile func()) float64 {
	leader, _ := w.leaderOf("{shop}")
	var all, atLeader atomic.Int64
	hook := func(ctx context.Context, call *client.Call) (context.Context, func()) {
		return ctx, func() {
			if call.Op == "transact" && call.Err == nil {
				all.Add(1)
				atLeader.Add(int64(count(call.Node == leader.http())))
			}
		}
	}
	c := w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{leader.http()}, Hook: hook})
	_, err := c.Put(w.within(patience), "{shop}open", nil)
	w.must(err)
	w.pass(time.Second) // the client learns the leaders
	stop := repeatRequests(w, callers, func(ctx context.Context, i int) {
		if _, err := c.Transact(ctx, client.NewTxn().Add(fmt.Sprint("{shop}", i), 1)); err != nil && ctx.Err() == nil {
			w.fail("add: %v", err)
		}
	})
	meanwhile()
	stop()
	w.t.Logf("%d of %d at the leader", atLeader.Load(), all.Load())
	return float64(atLeader.Load()) / float64(all.Load())
}
