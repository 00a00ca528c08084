package replica_test

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

func targetOf(voters ...int) (t replica.Target) {
	for _, i := range voters {
		t.Voters = append(t.Voters, peerID(i))
	}
	return t
}

// TestLeadershipBesideUnindexedReplicas starts with replica 0 as the leader of three.
func TestLeadershipBesideUnindexedReplicas(t *testing.T) {
	for _, tt := range []struct {
		name      string
		unindexed []int
		target    replica.Target
		lowDisk   bool // at replica 0
		want      int
	}{
		{name: "the preferred leader waits for its index", unindexed: []int{1}, target: targetOf(1, 0, 2), want: 0},
		{name: "an unindexed leader hands over", unindexed: []int{0}, target: targetOf(0, 1, 2), want: 1},
		{name: "it skips an unindexed voter", unindexed: []int{0, 1}, target: targetOf(0, 1, 2), want: 2},
		{name: "without an indexed voter the placement decides", unindexed: []int{0, 1, 2}, target: targetOf(1, 0, 2), want: 1},
		{name: "the only replica moves once its successor is indexed", unindexed: []int{1}, target: targetOf(1), want: 0},
		{name: "a leader that must leave prefers an indexed voter", unindexed: []int{1}, target: targetOf(1, 2), want: 2},
		{name: "writes come before queries on a full disk", unindexed: []int{1, 2}, target: targetOf(0, 1, 2), lowDisk: true, want: 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			ps := members(t, 3)
			for _, i := range tt.unindexed {
				ps[i].SetUnindexed(true)
			}
			if tt.lowDisk {
				tt.target.LowDisk = []ring.NodeID{peerID(0).Node()}
			}
			elect(t, ps...)
			for range 2 { // nothing moves back
				if reconfigure(tt.target, ps...); !ps[tt.want].Leading() {
					t.Fatalf("replica %d does not lead", tt.want)
				}
			}
			for _, p := range ps {
				p.SetUnindexed(false)
			}
			preferred := ps[tt.target.Voters[0].Node()-peerID(0).Node()]
			if reconfigure(tt.target, ps...); !tt.lowDisk && !preferred.Leading() {
				t.Errorf("all are indexed, but %v leads", preferred.Leader())
			}
		})
	}
}

func TestLeaderThatStopsPrefersAnIndexedVoter(t *testing.T) {
	ps := members(t, 3)
	ps[1].SetUnindexed(true)
	elect(t, ps...)
	ps[0].TransferLeadership()
	if settle(ps...); !ps[2].Leading() {
		t.Errorf("%v leads", ps[2].Leader())
	}
}

func TestUnindexedReplicaIsNotDamaged(t *testing.T) {
	ps := members(t, 3)
	ps[1].SetUnindexed(true)
	ps[2].SetUnindexed(true)
	ps[2].SetCondition(replica.Damaged)
	elect(t, ps...)
	if a, b := ps[0].ConditionOf(peerID(1)), ps[0].ConditionOf(peerID(2)); a != replica.Healthy || b != replica.Damaged {
		t.Errorf("the conditions are %d and %d", a, b)
	}
}
