package systemtest

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/tier"
)

// startCluster starts n nodes, and waits until they share all partitions.
func startCluster(t *testing.T, n int, extra ...string) (*fleet, *client.Client) {
	t.Helper()
	f := newFleet(t, n)
	f.extra = extra
	return f, f.startAll()
}

// startAll starts one node after the other, and waits until they share all partitions.
func (f *fleet) startAll() *client.Client {
	f.t.Helper()
	for i := range f.nodes {
		f.start(i)
		f.ready(i)
	}
	c := f.client()
	f.t.Cleanup(func() { _ = c.Close() })
	f.settled(c, len(f.nodes))
	return c
}

// TestPausedNodes pauses each node for longer than an election takes. It shows that a leader that was paused does not
// serve data that a newer leader has overwritten.
func TestPausedNodes(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inWay(t, testPausedNodes, mixed, today, secured)
}

func testPausedNodes(t *testing.T) {
	f, _ := startCluster(t, 3)
	l := newLoad(f, 30, 5*time.Second)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { l.run(ctx, 6) })
	for i := range 3 {
		f.pause(500 * time.Millisecond)
		f.nodes[i].signal(syscall.SIGSTOP)
		f.pause(5 * time.Second)
		f.nodes[i].signal(syscall.SIGCONT)
		f.ready(i)
	}
	cancel()
	wg.Wait()
	if err := l.readAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d writes acknowledged, %d unknown, %d refused %v", l.acked.Load(), l.unknown.Load(), l.refused.Load(), l.errs)
	l.history.check(t)
}

// TestDeadNodeIsReplaced shows that the replicas of a node that is dead for longer than --dead-after are replaced, so
// that another node can fail afterwards.
func TestDeadNodeIsReplaced(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inWay(t, testDeadNodeIsReplaced, mixed, today, secured)
}

func testDeadNodeIsReplaced(t *testing.T) {
	f, c := startCluster(t, 4, "--dead-after", "10s")
	fill(t, c, 300)
	f.nodes[3].kill()
	deadline := time.Now().Add(patience)
	for {
		state, ok := placedOn(t.Context(), c, "n1", "n2", "n3")
		if ok {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("replicas of n4 were not placed elsewhere: %s", state)
		}
		f.pause(200 * time.Millisecond)
	}
	f.within(patience, "the replicas to arrive", func() bool {
		moves, err := c.Moves(t.Context())
		return err == nil && len(moves) == 0
	})
	check(t, c, 300)
	f.nodes[2].kill()
	check(t, c, 300)
	if _, err := c.Put(t.Context(), "after", []byte("two losses")); err != nil {
		t.Fatal(err)
	}
}

// placedOn reports whether the named nodes hold all partitions and lead them.
func placedOn(ctx context.Context, c *client.Client, names ...string) (string, bool) {
	r, err := c.Ring(ctx)
	if err != nil {
		return err.Error(), false
	}
	for _, p := range r.Partitions {
		have := make(map[string]bool)
		for _, n := range p.Replicas {
			have[n] = true
		}
		ok := len(p.Replicas) == len(names) && have[p.Leader]
		for _, n := range names {
			ok = ok && have[n]
		}
		if !ok {
			return fmt.Sprintf("partition %d: %v led by %q", p.ID, p.Replicas, p.Leader), false
		}
	}
	return "", true
}
