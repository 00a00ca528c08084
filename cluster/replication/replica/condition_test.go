package replica_test

import (
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/replica"
)

// reconfigure lets the peers run for a while, with every leader moving towards the target.
func reconfigure(target replica.Target, ps ...*peer) {
	for range 100 {
		for _, p := range ps {
			p.Tick()
			p.Reconfigure(target)
		}
		settle(ps...)
	}
}

func TestDamagedVoterGetsNoLeadership(t *testing.T) {
	ps := members(t, 3)
	ps[1].SetCondition(replica.Damaged)
	elect(t, ps...)
	target := replica.Target{Voters: []replica.ID{peerID(1), peerID(0), peerID(2)}}
	if reconfigure(target, ps...); !ps[0].Leading() {
		t.Fatal("the leader has yielded to a damaged voter")
	}
	ps[1].SetCondition(replica.Healthy)
	if reconfigure(target, ps...); !ps[1].Leading() {
		t.Fatal("the preferred leader is healthy again, but does not lead")
	}
}

func TestHealthyVoterIsNotRemovedForDamagedOnes(t *testing.T) {
	ps := members(t, 4)
	ps[1].SetCondition(replica.Damaged)
	ps[2].SetCondition(replica.Halted)
	elect(t, ps...)
	reconfigure(replica.Target{Voters: []replica.ID{peerID(0), peerID(1), peerID(2)}}, ps...)
	if voters := ps[0].Conf().GetVoters(); !slices.Contains(voters, uint64(peerID(3))) {
		t.Errorf("voters %v", voters)
	}
}
