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

// electedBesideUnindexed returns a leader in the first moment of its term. Only one follower has answered so far, and that one lacks an
// index. The messages to the other one are late.
func electedBesideUnindexed(t *testing.T, m *testNode, term uint64) (late []*raftpb.Message) {
	t.Helper()
	m.worker.Deliver(0, message(raftpb.MsgTimeoutNow, leader, term-1))
	m.settle()
	m.worker.Deliver(0, message(raftpb.MsgVoteResp, leader, term))
	m.settle()
	m.unindexed = other
	late = m.takeMessagesTo(leader)
	m.deliverToFollowers()
	return late
}

func (m *testNode) takeMessagesTo(id replica.ID) (taken []*raftpb.Message) {
	for _, msg := range m.sent {
		if replica.ID(msg.GetTo()) == id {
			taken = append(taken, msg)
		}
	}
	m.sent = slices.DeleteFunc(m.sent, func(msg *raftpb.Message) bool { return slices.Contains(taken, msg) })
	return taken
}

func TestStoppingLeaderWaitsForTheIndexedVoter(t *testing.T) {
	for name, before := range map[string]func(m *testNode) (term uint64){
		"the stop begins in the first ticks of the term": func(*testNode) uint64 { return 5 },
		"the leadership arrives during the stop": func(m *testNode) uint64 {
			m.prepareStop()
			return 5
		},
		"the voter lacked the index in an earlier term": func(m *testNode) uint64 {
			late := electedBesideUnindexed(t, m, 5)
			m.sent, m.unindexed = late, leader
			m.deliverToFollowers()
			m.worker.Deliver(0, message(raftpb.MsgHeartbeat, leader, 6))
			m.settle()
			m.sent = nil
			return 7
		},
	} {
		m := followerOf(t, leader)
		late := electedBesideUnindexed(t, m, before(m))
		m.prepareStop()
		if to := m.deliverToFollowers(); len(to) > 0 {
			t.Errorf("%s: before the indexed voter has answered, asked %v", name, to)
		}
		m.sent = late
		m.deliverToFollowers()
		m.prepareStop()
		if to := m.deliverToFollowers(); !slices.Equal(to, []replica.ID{leader}) {
			t.Errorf("%s: asked %v", name, to)
		}
	}
}

// Writes wait as long as the stopping node leads.
func TestStoppingLeaderGivesUpOnASilentIndexedVoter(t *testing.T) {
	m := followerOf(t, leader)
	electedBesideUnindexed(t, m, 5)
	for tick := range 2 * m.electionTicks {
		m.prepareStop()
		m.takeMessagesTo(leader)
		if to := m.deliverToFollowers(); len(to) > 0 {
			if tick < m.electionTicks || to[0] != other {
				t.Errorf("asked %v at tick %d", to, tick)
			}
			return
		}
		m.worker.Tick(m.now)
	}
	t.Error("it has asked nobody")
}

// An indexed replica would campaign in the first three ticks.
func TestUnindexedReplicaCampaignsLast(t *testing.T) {
	m := newSurvivor(t, follower, electionTicks)
	m.worker.SetDiskUsage(worker.Low, nil) // so the index is not built
	m.worker.Tick(m.now)
	m.adoptIndex(1, 1)
	m.worker.NodeDisconnected(leader.Node())
	m.wantCampaigns(false, false, false, false, false, false, true, true, true)
}

// Otherwise it could get a leadership, and refuse queries until its replica of the metadata group arrives.
func TestNewNodeReportsMissingIndexesUntilItHasTheMetadata(t *testing.T) {
	m := newTestNode(t)
	m.openDisks()
	if err := m.tryOpen(follower.Node()); err != nil {
		t.Fatal(err)
	}
	wantReport := func(when string, unindexed bool) {
		t.Helper()
		answers := m.takeMessagesTo(leader)
		if len(answers) == 0 || (answers[len(answers)-1].GetVote() != 0) != unindexed {
			t.Errorf("%s, it answers %v", when, answers)
		}
	}
	m.install("first", 20, 3)
	wantReport("after the installation", true)
	m.powerCut()
	if err := m.tryOpen(follower.Node()); err != nil {
		t.Fatal(err)
	}
	m.worker.Deliver(0, message(raftpb.MsgHeartbeat, leader, 3))
	m.settle()
	wantReport("after a restart", true)
	m.setPlacement(follower, leader, follower, other)
	m.worker.Tick(m.now)
	m.worker.Deliver(0, message(raftpb.MsgHeartbeat, leader, 3))
	m.settle()
	wantReport("with the metadata of a cluster without indexes", false)
}
