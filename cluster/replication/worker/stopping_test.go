package worker_test

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// prepareStop takes one step of a stop, in which the node has no connection to the lost nodes. It reports whether the node is ready.
func (m *testNode) prepareStop(lost ...ring.NodeID) bool {
	ready := m.worker.PrepareStop(func(id ring.NodeID) bool { return !slices.Contains(lost, id) })
	m.settle()
	return ready
}

func TestStopWaitsForALeadershipThatIsWonInTheSameTurn(t *testing.T) {
	m := followerOf(t, leader)
	if !m.prepareStop() {
		t.Fatal("a follower delays the stop")
	}
	m.worker.Deliver(0, message(raftpb.MsgTimeoutNow, leader, 4))
	if m.prepareStop() {
		t.Error("a candidate is ready to stop")
	}
	m.worker.Deliver(0, message(raftpb.MsgVoteResp, leader, 5))
	if m.prepareStop() {
		t.Error("the winner of the election is ready to stop")
	}
}

// Two nodes stop together. The first has handed over to this one, and its answer arrives after its exit, before that of the third voter.
func TestStoppingLeaderDoesNotWaitForANodeThatHasExited(t *testing.T) {
	m := followerOf(t, leader)
	m.takeOver()
	m.worker.NodeDisconnected(leader.Node())
	late := m.takeMessagesTo(other)
	m.deliverToFollowers()
	m.prepareStop(leader.Node())
	m.sent = late
	m.deliverToFollowers()
	m.prepareStop(leader.Node())
	m.takeMessagesTo(leader)
	if to := m.deliverToFollowers(); !slices.Equal(to, []replica.ID{other}) {
		t.Errorf("asked %v", to)
	}
}
