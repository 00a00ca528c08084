package worker_test

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
)

// leadingBesideUnindexed is leading, but one of the followers says that it lacks an index.
func leadingBesideUnindexed(t *testing.T, id replica.ID) *testNode {
	t.Helper()
	m := leading(t)
	m.unindexed = id
	m.transfers(2)
	return m
}

// The voter would refuse all queries, and hand the leadership back.
func TestBetterConnectedVoterWaitsForItsIndex(t *testing.T) {
	m := leadingBesideUnindexed(t, other)
	m.worker.SetReachability(worker.Reachability{2: {3}, 3: {1, 2}})
	if at, to := m.transfers(200); len(at) > 0 {
		t.Fatalf("asked %v at the ticks %v", to, at)
	}
	m.unindexed = 0
	if _, to := m.transfers(10); !slices.Equal(to, []replica.ID{other}) {
		t.Errorf("once it has the index, asked %v", to)
	}
}

// With sick nodes or uneven weights, the placement chooses the successor.
func TestStoppingLeaderPrefersAnIndexedVoterInThePlacement(t *testing.T) {
	m := leadingBesideUnindexed(t, leader)
	m.setPlacement(follower, follower, leader, other)
	m.worker.Advise([]ring.NodeID{9}, nil)
	m.worker.PrepareStop(func(ring.NodeID) bool { return true })
	m.settle()
	if to := m.deliverToFollowers(); !slices.Equal(to, []replica.ID{other}) {
		t.Errorf("asked %v", to)
	}
}

// A voter that reaches only the leader cannot be elected. Each transfer to it would stop the writes for an election timeout.
func TestUnindexedLeaderStaysIfNoOtherVoterReachesAMajority(t *testing.T) {
	voters := []replica.ID{follower, leader, other, replica.MakeID(4, 1), replica.MakeID(5, 1)}
	m := followerWithData(t)
	md, s := m.snapshot("five", 40, 4, voters...)
	m.deliverTo(0, follower, md, s)
	m.settle()
	m.setPlacement(follower, voters...)
	m.worker.SetDiskUsage(worker.Low, nil) // so the index is not built
	m.adoptIndex(1, 1)
	m.worker.SetReachability(worker.Reachability{1: {2}, 2: {1, 3, 4, 5}, 3: {2}, 4: {2}, 5: {2}})
	m.worker.Deliver(0, message(raftpb.MsgTimeoutNow, leader, 4))
	m.settle()
	for _, id := range voters[1:] {
		m.worker.Deliver(0, message(raftpb.MsgVoteResp, id, 5))
	}
	m.settle()
	if at, to := m.transfers(100); len(at) > 0 || m.worker.Leader(0) != follower.Node() {
		t.Fatalf("node %d leads; asked %v at the ticks %v", m.worker.Leader(0), to, at)
	}
	m.worker.SetReachability(worker.Reachability{1: {2}, 2: {1, 3, 4, 5}, 3: {2, 4}, 4: {2, 3}, 5: {2}})
	if _, to := m.transfers(20); len(to) == 0 || to[0] != other {
		t.Errorf("once a voter reaches a majority, asked %v", to)
	}
}
