package worker_test

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
)

// takeOver has leader, which leads in term 4, transfer the leadership to this replica.
func (m *testNode) takeOver() {
	m.worker.Deliver(0, message(raftpb.MsgTimeoutNow, leader, 4))
	m.settle()
	m.worker.Deliver(0, message(raftpb.MsgVoteResp, leader, 5))
	m.settle()
}

// voteForTransferee delivers the request of a candidate that a leader has told to campaign.
func (m *testNode) voteForTransferee(id replica.ID, term uint64) {
	m.t.Helper()
	ask := vote(id, term)
	ask.Context = []byte("CampaignTransfer")
	m.worker.Deliver(0, ask)
	m.settle()
	if granted(m.sent, id) != 1 {
		m.t.Fatalf("no vote was sent: %v", m.sent)
	}
	m.sent = nil
}

// A stopping leader exits as soon as it has seen its transferee campaign, which may be long before the votes arrive.
func TestLossOfOldLeaderSpoilsNoTransfer(t *testing.T) {
	for name, transfer := range map[string]func(m *testNode){
		"at a voter": func(m *testNode) { m.voteForTransferee(other, 5) },
		"at the transferee": func(m *testNode) {
			m.worker.Deliver(0, message(raftpb.MsgTimeoutNow, leader, 4))
			m.settle()
		},
		"at a transferee that hands over to a third voter": func(m *testNode) {
			m.takeOver()
			m.deliverToFollowers()
			m.voteForTransferee(other, 6)
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newSurvivor(t, follower, electionTicks)
			transfer(m)
			m.worker.NodeDisconnected(leader.Node())
			if tick := slices.Index(m.campaignTicks(electionTicks-1), true); tick >= 0 {
				t.Errorf("campaigned at tick %d, before the election timeout", tick)
			}
		})
	}
}

// A leadership returns to the node that the placement prefers. That node is lost before its first message as the leader arrives.
func TestLossOfTheTransfereeStartsCampaigns(t *testing.T) {
	for name, late := range map[string][]*raftpb.Message{
		"it sends nothing more":          nil,
		"its first message arrives late": {message(raftpb.MsgHeartbeat, leader, 6)},
	} {
		t.Run(name, func(t *testing.T) {
			m := newSurvivor(t, follower, electionTicks)
			m.takeOver()
			m.deliverToFollowers()
			m.voteForTransferee(leader, 6)
			m.worker.NodeDisconnected(leader.Node())
			for _, msg := range late {
				m.worker.Deliver(0, msg)
			}
			if tick := slices.Index(m.campaignTicks(2*electionTicks+1), true); tick < 0 || tick > 3 {
				t.Errorf("the first campaign is at tick %d, and the election timeout is %d ticks", tick, electionTicks)
			}
		})
	}
}
