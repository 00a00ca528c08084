package worker_test

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// otherLacksAll lets the member other answer a heartbeat, and reject every probe that follows.
func (m *testNode) otherLacksAll() {
	answer := func(r *raftpb.Message) {
		r.To, r.From, r.Term = new(uint64(follower)), new(uint64(other)), new(m.term())
		m.worker.Deliver(0, r)
		m.settle()
	}
	m.sent = nil
	answer(&raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum()})
	for i := 0; i < len(m.sent); i++ {
		if probe := m.sent[i]; probe.GetType() == raftpb.MsgApp && probe.GetTo() == uint64(other) {
			answer(&raftpb.Message{Type: raftpb.MsgAppResp.Enum(), Index: new(probe.GetIndex()), Reject: new(true)})
		}
	}
}

func TestEndOfAnEarlierSnapshotCancelsNoLaterOne(t *testing.T) {
	m := followerWithData(t)
	m.lead()
	wantOffered := func(n int) {
		t.Helper()
		m.otherLacksAll()
		if len(m.offered) != n {
			t.Fatalf("the leader has sent %d snapshots, want %d", len(m.offered), n)
		}
	}
	wantOffered(1)
	m.worker.SnapshotSent(m.offered[0], false)
	wantOffered(2)
	for _, ok := range []bool{false, true} {
		m.worker.SnapshotSent(m.offered[0], ok)
		wantOffered(2)
	}
	m.worker.SnapshotSent(m.offered[1], false)
	wantOffered(3)
}
