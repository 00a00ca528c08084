package systemtest

import (
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// TestRegroup regroups six nodes that have joined one by one, beside the workload. It kills a node while replicas move.
func TestRegroup(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f := fleet.New(t, 6)
	f.Extra = []string{"--partitions", "32"}
	f.Start(0)
	f.Ready(0)
	f.StartReady(1, 2, 3, 4, 5)
	c := f.Client()
	defer c.Close()
	f.Settled(c, 6)
	prints(f, "pairs of nodes that stop a partition: 15 of 15 before, ", "plan", "--regroup")
	refuses(f, "cannot be combined", "plan", "--regroup", "--add", "n7")

	l := startLoad(f, workload.Config{Pause: calmPause, Accounts: manyAccounts})
	prints(f, "the cluster is ", "regroup", "--no-wait")
	f.Nodes[3].Kill()
	refuses(f, "down or do not answer: n4", "regroup")
	f.StartReady(3)
	prints(f, "little", "regroup")
	if moves, err := c.Moves(t.Context()); err == nil && len(moves) > 0 {
		t.Errorf("the command has ended while replicas move: %+v", moves)
	}
	prints(f, "nothing is copied\npeers of a node: 2.", "regroup")
	l.finish(f.Nodes...)
}
