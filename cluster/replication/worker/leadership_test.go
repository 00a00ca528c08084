package worker_test

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
)

// leading returns the node of replica 2.1, which leads partition 0 in term 5. Both followers are active.
func leading(t *testing.T) *testNode {
	t.Helper()
	m := followerOf(t, leader)
	m.worker.NodeDisconnected(leader.Node())
	m.settle()
	for _, kind := range []raftpb.MessageType{raftpb.MsgPreVoteResp, raftpb.MsgVoteResp} {
		m.worker.Deliver(0, message(kind, other, 5))
		m.settle()
	}
	m.deliverToFollowers()
	if st := m.worker.Status()[0]; st.Role != "leader" {
		t.Fatalf("it is a %s", st.Role)
	}
	return m
}

// deliverToFollowers passes the node's messages to the two other replicas, and returns those that were asked to lead.
func (m *testNode) deliverToFollowers() (asked []replica.ID) {
	for len(m.sent) > 0 {
		sent := m.sent
		m.sent = nil
		for _, msg := range sent {
			var resp *raftpb.Message
			switch msg.GetType() {
			case raftpb.MsgApp:
				resp = message(raftpb.MsgAppResp, replica.ID(msg.GetTo()), msg.GetTerm())
				resp.Index = new(msg.GetIndex() + uint64(len(msg.GetEntries())))
			case raftpb.MsgHeartbeat:
				resp = message(raftpb.MsgHeartbeatResp, replica.ID(msg.GetTo()), msg.GetTerm())
			case raftpb.MsgTimeoutNow:
				asked = append(asked, replica.ID(msg.GetTo()))
				continue
			default:
				continue
			}
			if replica.ID(msg.GetTo()) == m.unindexed {
				resp.Vote = new(uint64(1 << 8)) // replica.unindexedFlag
			}
			m.worker.Deliver(0, resp)
		}
		m.settle()
	}
	return asked
}

// transfers lets ticks pass, and returns at which of them the node asked others to lead.
func (m *testNode) transfers(ticks int) (at []int, to []replica.ID) {
	for tick := range ticks {
		m.worker.Tick(m.now)
		m.settle()
		for _, id := range m.deliverToFollowers() {
			at, to = append(at, tick), append(to, id)
		}
	}
	return at, to
}

// A leader transfers its leadership to a voter that has reached more members for a while. If the transfer fails, it tries again
// after a minute.
func TestLeadershipMovesToBetterConnectedVoter(t *testing.T) {
	m := leading(t)
	m.worker.SetReachability(worker.Reachability{2: {3}, 3: {1, 2}})
	at, to := m.transfers(1200)
	if len(at) != 2 || at[0] < 40 || at[1]-at[0] < 600 || to[0] != other || to[1] != other {
		t.Errorf("asked %v at the ticks %v", to, at)
	}
}

func TestLeaderStaysIfBestConnected(t *testing.T) {
	for name, reach := range map[string]worker.Reachability{
		"all reach all":               {1: {2, 3}, 2: {1, 3}, 3: {1, 2}},
		"one node is gone":            {2: {3}, 3: {2}},
		"others do not say":           {2: {3}},
		"who reaches more is cut off": {1: {3}, 2: {3}, 3: {1}},
	} {
		t.Run(name, func(t *testing.T) {
			m := leading(t)
			m.worker.SetReachability(reach)
			if at, to := m.transfers(200); len(at) > 0 {
				t.Errorf("asked %v at the ticks %v", to, at)
			}
		})
	}
}

// The preferred leader gets the leadership a minute after it reaches as many members as the present one. A node may be
// restarting on the other side of the network partition.
func TestPreferredLeaderMustBeConnected(t *testing.T) {
	m := leading(t)
	m.setPlacement(follower, leader, follower, other)
	m.worker.SetReachability(worker.Reachability{1: {2}, 2: {1, 3}, 3: {2}})
	if at, to := m.transfers(200); len(at) > 0 {
		t.Errorf("with a network partition, asked %v at the ticks %v", to, at)
	}
	m.worker.SetReachability(worker.Reachability{1: {2, 3}, 2: {1, 3}, 3: {1, 2}})
	if at, to := m.transfers(500); len(at) > 0 {
		t.Errorf("soon after a network partition, asked %v at the ticks %v", to, at)
	}
	if _, to := m.transfers(200); len(to) == 0 || to[0] != leader {
		t.Errorf("long after a network partition, asked %v", to)
	}
}
