package worker_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/storage/command"
)

// newLeader returns the new leader of a group of three. The last leader had sent it entries that are not committed.
func newLeader(t *testing.T, entries ...[]byte) *testNode {
	t.Helper()
	m := followerWithData(t)
	m.elect(entries...)
	return m
}

func (m *testNode) elect(entries ...[]byte) {
	m.t.Helper()
	old := appendFrom(4, 20, 3, 0, 20)
	for i, data := range entries {
		old.Entries = append(old.Entries, &raftpb.Entry{Index: new(21 + uint64(i)), Term: new(uint64(4)), Data: data})
	}
	m.worker.Deliver(0, old)
	m.settle()
	for range 20 {
		m.worker.Tick(m.now)
		m.settle()
	}
	for _, typ := range []raftpb.MessageType{raftpb.MsgPreVoteResp, raftpb.MsgVoteResp} {
		m.worker.Deliver(0, &raftpb.Message{Type: typ.Enum(), To: new(uint64(follower)), From: new(uint64(other)), Term: new(uint64(5))})
		m.settle()
	}
}

// follow acknowledges all entries up to index as another member, in the node's term.
func (m *testNode) follow(index uint64) {
	m.t.Helper()
	m.worker.Deliver(0, &raftpb.Message{
		Type: raftpb.MsgAppResp.Enum(), To: new(uint64(follower)), From: new(uint64(other)), Term: new(uint64(5)), Index: new(index),
	})
	m.settle()
}

// The last leader's prepare is in the log, but the new leader only learns of its locks by applying it. A put that it proposes
// before has no effect and then waits.
func TestBlockedWritesReturnToLockQueue(t *testing.T) {
	c := txnPart{p: 0, seq: 1, age: 5, puts: []string{"x"}, value: "txn"}
	m := newLeader(t, c.op().Data)
	write := m.askAndWait(put(0, keyIn(0, "x"), "put")) // at 23, behind the entry of the new term
	logged := write.op.Data
	before := slices.Clone(logged)
	if m.checker.published[0].Serving {
		t.Fatal("may be read")
	}
	m.follow(23)
	write.wantPending(t)
	if !m.checker.published[0].Serving {
		t.Fatal("may not be read")
	}
	m.now += time.Second
	ordered := m.askAndWait(txnPart{p: 0, seq: 2, attempt: 2, puts: []string{"x"}}.op())
	abort := m.askAndWait(c.abort())
	m.follow(24)
	abort.want(t, nil)
	m.follow(25)
	write.want(t, nil)
	if !slices.Equal(logged, before) {
		t.Fatal("what the log holds was changed")
	}
	if write.op.Result.Status != command.StatusCreated || m.get(0, keyIn(0, "x")) != "put" {
		t.Fatalf("%+v", write.op.Result)
	}
	m.follow(26)
	ordered.wantReply(t, command.ReplyYes, command.ReasonNone)
}

// Requests that wait already could not be checked against a prepare of the last leader before it is applied.
func TestWaitingRequestsAreCheckedAgainstInheritedLocks(t *testing.T) {
	inherited := txnPart{p: 0, seq: 1, age: 1, puts: []string{"y"}}
	m := newLeader(t, inherited.op().Data)
	young := txnPart{p: 0, seq: 9, age: 9, puts: []string{"x"}}
	first := m.askAndWait(young.op())                                                   // 23
	waits := m.askAndWait(txnPart{p: 0, seq: 5, age: 5, puts: []string{"x", "y"}}.op()) // it seems to wait only for a higher rank
	m.follow(23)
	first.wantReply(t, command.ReplyYes, command.ReasonNone)
	m.follow(24) // the refusal
	waits.wantReply(t, command.ReplyNo, command.ReasonConflict)
}

func TestLockQueueIsClearedWhenLeadershipEnds(t *testing.T) {
	c := txnPart{p: 0, seq: 1, age: 5, puts: []string{"x"}, value: "txn"}
	m := newLeader(t, c.op().Data)
	m.follow(22)
	write, prepare := m.askAndWait(put(0, keyIn(0, "x"), "put")), m.askAndWait(txnPart{p: 0, seq: 2, attempt: 2, puts: []string{"x"}}.op())
	proposed := m.askAndWait(txnPart{p: 0, seq: 3, puts: []string{"z"}}.op())
	m.worker.Deliver(0, &raftpb.Message{
		Type: raftpb.MsgHeartbeat.Enum(), To: new(uint64(follower)), From: new(uint64(leader)), Term: new(uint64(6)), Commit: new(uint64(22)),
	})
	m.settle()
	for _, a := range []*answer{write, prepare} {
		if e := new(replica.NotLeaderError); a.times != 1 || !errors.As(a.err, &e) || e.Leader != leader {
			t.Fatalf("answered %d times, %v", a.times, a.err)
		}
	}
	proposed.wantPending(t) // its entry may still be committed
	if got := m.worker.Status()[0]; got.KeyLockWaiters != 0 || got.InDoubt != 1 {
		t.Fatalf("status %+v", got)
	}
}
