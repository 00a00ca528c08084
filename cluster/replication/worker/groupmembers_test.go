package worker_test

import "testing"

// TestIdleMembersAreNotBehind looks at the members of idle groups at every moment, also just after raft has checked the quorum.
func TestIdleMembersAreNotBehind(t *testing.T) {
	nodes := newTrio(t)
	for range 10 { // elections
		trioRound(t, nodes)
	}
	for tick := range 100 {
		for _, n := range nodes {
			n.worker.Tick(n.now)
			led := 0
			for _, g := range n.worker.GroupMembers() {
				if g.Leads {
					led++
				}
				if len(g.Behind) > 0 {
					t.Fatalf("tick %d: nodes %v are behind in idle partition %d", tick, g.Behind, g.Partition)
				}
			}
			if led != trioGroups/3 {
				t.Fatalf("tick %d: a node leads %d partitions", tick, led)
			}
		}
		trioRound(t, nodes)
		trioRound(t, nodes)
	}
}
