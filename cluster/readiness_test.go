package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// A restarted node is not ready before it has what was written while it was stopped. Its disk is nearly full at first, so that
// it hears its leaders and applies nothing.
func TestReadyAfterCatchingUp(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		cables := newCables()
		var cfg Config // the last node's
		c := newTestCluster(t, 3, cables.plug, func(own *Config) {
			own.Peer = "127.0.0.1:700" + own.Name[1:] // it returns at this address
			cfg = *own
		})
		last := c.nodes[2]
		if err := last.Close(); err != nil {
			t.Fatal(err)
		}
		const keys = 20
		for i := range keys {
			c.must("put", c.put(0, fmt.Sprint("k", i)))
		}
		alone := func(cut bool) {
			for _, n := range c.nodes[:2] {
				cables.between(n, last, cut)
			}
		}
		alone(true)
		cfg.Join = nil
		back, err := Start(cfg)
		if err != nil {
			t.Fatal(err)
		}
		c.nodes[2] = back
		defer c.close(2, back)
		c.free[2].Store(tight)
		c.wait("the disk is nearly full", func() bool { return back.disk.Usage() == worker.Tight })
		c.must("tell the worker", back.executor.Wait(t.Context(), func(w *worker.Worker) { w.SetDiskUsage(worker.Tight, nil) }))
		alone(false)
		c.wait("it hears all leaders", func() bool { return back.router.Leaderless(back.router.State()) == 0 })
		if err := back.Ready(t.Context()); !errors.Is(err, router.ErrUnavailable) {
			t.Errorf("ready without anything that was written while it was away: %v", err)
		}
		c.free[2].Store(plenty)
		c.wait("ready", func() bool { return back.Ready(t.Context()) == nil })
		for i := range keys {
			c.must("stale get", c.get(2, fmt.Sprint("k", i), true))
		}

		alone(true)
		c.wait("unready without any leader", func() bool { return back.Ready(t.Context()) != nil })
		alone(false)
		c.wait("ready again", func() bool { return back.Ready(t.Context()) == nil })
	})
}

// A node without partitions is not ready before its replica of the metadata group has caught up: it would accept revoked tokens. It
// can ask the leader, but gets no entries, since the leader cannot dial it.
func TestReadyAfterMetadataHasCaughtUp(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		r := newRoster(t, 2, func(_ int, c *Config) { c.Replicas, c.Partitions = 1, 1 })
		s := r.firstState(2)
		place(s, 0, 1)
		r.found(s)
		var healed atomic.Bool
		leader := r.configs[1]
		dial := leader.dial
		leader.dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if !healed.Load() {
				return nil, errCut
			}
			return dial(ctx, network, addr)
		}
		r.startWith(1, leader)
		r.awaitReady()
		r.start(2)
		n2 := r.running[2]
		r.wait("n2 has an incarnation", func() bool { return n2.Incarnation().Current() != 0 })
		r.wait("n2 has asked the leaders", func() bool { caughtUp, behind := n2.readiness.Progress(); return behind > 0 || caughtUp })
		if caughtUp, _ := n2.readiness.Progress(); caughtUp {
			t.Errorf("n2 counts as caught up at epoch %d of %d", n2.router.State().Epoch, r.state(1).Epoch)
		}
		healed.Store(true)
		r.awaitReady()
	})
}
