package systemtest

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// TestPausedNodes pauses each node for longer than an election takes. It shows that a leader that was paused does not
// serve data that a newer leader has overwritten.
func TestPausedNodes(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testPausedNodes, fleet.Mixed, fleet.Today, fleet.Secured)
}

func testPausedNodes(t *testing.T) {
	f := fleet.New(t, 3)
	f.OpenRedisPorts()
	f.StartAll()
	l := startLoad(f, workload.Config{Clients: 12, Pause: calmPause})
	for i := range 3 {
		l.goOn()
		f.Nodes[i].Signal(syscall.SIGSTOP)
		f.Pause(5 * time.Second)
		f.Nodes[i].Signal(syscall.SIGCONT)
		f.Ready(i)
	}
	l.finish(f.Nodes...)
}

// TestDeadNodeIsReplaced shows that the replicas of a node that is dead for longer than --dead-after are replaced, so
// that another node can fail afterwards.
func TestDeadNodeIsReplaced(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testDeadNodeIsReplaced, fleet.Mixed, fleet.Today, fleet.Secured)
}

func testDeadNodeIsReplaced(t *testing.T) {
	f, c := fleet.StartCluster(t, 4, "--dead-after", "10s")
	fill(t, c, 300)
	f.Nodes[3].Kill()
	deadline := time.Now().Add(fleet.Patience)
	for {
		state, ok := placedOn(t.Context(), c, "n1", "n2", "n3")
		if ok {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("replicas of n4 were not placed elsewhere: %s", state)
		}
		f.Pause(200 * time.Millisecond)
	}
	f.Within(fleet.Patience, "the replicas to arrive", func() bool {
		moves, err := c.Moves(t.Context())
		return err == nil && len(moves) == 0
	})
	check(t, c, 300)
	f.Nodes[2].Kill()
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
