package worker_test

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/storage/command"
)

const batchDelay = 5 * time.Millisecond

// nodeWithPreparedTxn returns a node that delays commits. A transaction has locked x and awaits its commit.
func nodeWithPreparedTxn(t *testing.T) (*testNode, txnPart) {
	t.Helper()
	m := newTestNode(t)
	m.batchDelay = batchDelay
	m.bootstrap()
	m.open()
	m.settle()
	m.waitFor(batchDelay)
	c := txnPart{p: 0, seq: 5, age: 5, puts: []string{"x"}, value: "txn"}
	if m.vote(c) != command.ReplyYes {
		t.Fatal("no vote")
	}
	return m, c
}

func (m *testNode) waitFor(d time.Duration) {
	m.t.Helper()
	m.now += d
	m.settle()
}

func TestCommitsAreDelayed(t *testing.T) {
	m, c := nodeWithPreparedTxn(t)
	commit := m.askAndWait(c.commit())
	if until, some := m.worker.Delayed(); !some || until != m.now+batchDelay {
		t.Fatalf("delayed %t until %v; it is %v", some, until, m.now)
	}
	m.waitFor(batchDelay - 1)
	commit.wantPending(t)
	m.askAndSettle(put(1, keyIn(1, "x"), "another group's"))
	commit.wantPending(t)
	m.waitFor(1)
	commit.wantReply(t, command.ReplyAck, command.ReasonNone)
	if _, some := m.worker.Delayed(); some {
		t.Fatal("something is still delayed")
	}
}

// The next request of a group ends the delay of its commits, and need not wait for their locks.
func TestNextRequestEndsCommitDelay(t *testing.T) {
	for name, op := range map[string]func() *worker.Op{
		"a put":                func() *worker.Op { return put(0, keyIn(0, "x"), "after") },
		"a put of another key": func() *worker.Op { return put(0, keyIn(0, "y"), "after") },
		"a transaction of the group": func() *worker.Op {
			return txnPart{p: 0, seq: 9, age: 9, kind: command.KindSingle, puts: []string{"x"}, value: "after"}.op()
		},
		"a read": func() *worker.Op { return read(0, "x") },
	} {
		t.Run(name, func(t *testing.T) {
			m, c := nodeWithPreparedTxn(t)
			commit := m.askAndWait(c.commit())
			m.askAndSettle(op())
			commit.wantReply(t, command.ReplyAck, command.ReasonNone)
		})
	}
}

// A prepare that may not wait for the holder of a lock need not, since the delayed commit precedes it in the log.
func TestPrepareFollowsDelayedCommit(t *testing.T) {
	for name, batchDelay := range map[string]time.Duration{"delayed": batchDelay, "at once": 0} {
		t.Run(name, func(t *testing.T) {
			m, c := nodeWithPreparedTxn(t)
			m.batchDelay = batchDelay
			m.powerCut()
			m.open()
			m.settle()
			commit := m.ask(c.commit())
			young := m.ask(txnPart{p: 0, seq: 9, age: 9, puts: []string{"x"}}.op())
			m.settle()
			commit.wantReply(t, command.ReplyAck, command.ReasonNone)
			young.wantReply(t, command.ReplyYes, command.ReasonNone)
			if m.get(0, keyIn(0, "x")) != "txn" {
				t.Fatal("the commit had no effect")
			}
		})
	}
}

// If requests wait for locks, a commit is proposed at once, followed by them.
func TestCommitIsNotDelayedIfRequestsWait(t *testing.T) {
	m, c := nodeWithPreparedTxn(t)
	older := m.askAndWait(txnPart{p: 0, seq: 1, age: 1, puts: []string{"x"}}.op())
	m.askAndSettle(c.commit())
	older.wantReply(t, command.ReplyYes, command.ReasonNone)
}

// A read gets its turn however many transactions on the same key follow each other.
func TestReadsAreNotStarvedByTransactions(t *testing.T) {
	m, c := nodeWithPreparedTxn(t)
	get := m.askAndWait(read(0, "x"))
	older := m.askAndWait(txnPart{p: 0, seq: 1, age: 1, puts: []string{"x"}}.op())
	m.askAndSettle(c.commit())
	get.want(t, nil)
	older.wantReply(t, command.ReplyYes, command.ReasonNone)
}

func TestDelayedCommitsAreAnsweredOnClose(t *testing.T) {
	m, c := nodeWithPreparedTxn(t)
	commit := m.askAndWait(c.commit())
	m.worker.Close()
	commit.want(t, replica.ErrDropped)
}

func TestDelayedCommitsAreAnsweredWhenLeadershipEnds(t *testing.T) {
	m := delayingLeader(t)
	c := txnPart{p: 0, seq: 1, age: 1, puts: []string{"x"}}
	prepare := m.ask(c.op())
	m.settle()
	m.follow(22)
	prepare.want(t, nil)
	commit := m.askAndWait(c.commit())
	m.worker.Deliver(0, appendFrom(6, 22, 5, 0, 22))
	m.settle()
	if commit.times != 1 || commit.err == nil {
		t.Fatalf("answered %d times: %v", commit.times, commit.err)
	}
}

// delayingLeader returns the leader of partition 0 with three members. A majority has acknowledged entry 21.
func delayingLeader(t *testing.T) *testNode {
	t.Helper()
	m := delayingFollower(t)
	m.elect()
	m.follow(21)
	m.waitFor(batchDelay)
	return m
}

// delayingFollower returns a node with partition 0 up to entry 20 that has lost its leader. It delays work once it leads.
func delayingFollower(t *testing.T) *testNode {
	t.Helper()
	m := followerWithData(t)
	m.batchDelay = batchDelay
	m.powerCut()
	if err := m.tryOpen(2); err != nil {
		t.Fatal(err)
	}
	m.worker.NodeDisconnected(leader.Node())
	m.settle()
	return m
}

// commitUpdates counts the messages to the other member with this commit index: without and with entries.
func (m *testNode) commitUpdates(commit uint64) (bare, along int) {
	for _, msg := range m.sent {
		switch {
		case msg.GetType() != raftpb.MsgApp || msg.GetTo() != uint64(other) || msg.GetCommit() != commit:
		case len(msg.GetEntries()) == 0:
			bare++
		default:
			along++
		}
	}
	return bare, along
}

func TestCommitUpdatesAreDelayed(t *testing.T) {
	m := delayingLeader(t)
	m.ask(put(0, keyIn(0, "x"), "22"))
	m.settle()
	m.follow(22)
	if bare, along := m.commitUpdates(22); bare+along > 0 {
		t.Fatalf("sent at once: %d alone, %d with entries", bare, along)
	}
	m.waitFor(batchDelay)
	if bare, along := m.commitUpdates(22); bare != 1 || along != 0 {
		t.Fatalf("%d alone, %d with entries; want one alone", bare, along)
	}
	m.ask(put(0, keyIn(0, "x"), "23"))
	m.settle()
	m.follow(23)
	m.ask(put(0, keyIn(0, "x"), "24"))
	m.settle()
	m.waitFor(batchDelay)
	if bare, along := m.commitUpdates(23); bare != 0 || along != 1 {
		t.Fatalf("%d alone, %d with entries; want it along with the next entry only", bare, along)
	}
}

// When a delay ends, work that has hardly waited stays for its own time.
func TestYoungWorkStaysDelayed(t *testing.T) {
	m, old := nodeWithPreparedTxn(t)
	young := txnPart{p: 1, seq: 6, age: 6, puts: []string{"x"}}
	if m.vote(young) != command.ReplyYes {
		t.Fatal("no vote")
	}
	first := m.askAndWait(old.commit())
	m.waitFor(batchDelay - 1)
	second := m.askAndWait(young.commit())
	m.waitFor(1)
	first.wantReply(t, command.ReplyAck, command.ReasonNone)
	m.waitFor(batchDelay - 2)
	second.wantPending(t)
	m.waitFor(1)
	second.wantReply(t, command.ReplyAck, command.ReasonNone)
}

// The commit of a new configuration is sent at once. Until the other members know of it, they would elect a leader by the old
// one.
func TestCommitOfConfigurationIsNotDelayed(t *testing.T) {
	m := delayingFollower(t)
	change, err := proto.Marshal(&raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{
		{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: new(uint64(replica.MakeID(9, 1)))},
	}})
	if err != nil {
		t.Fatal(err)
	}
	old := appendFrom(4, 20, 3, 0, 20)
	old.Entries = append(old.Entries, &raftpb.Entry{
		Type: raftpb.EntryConfChangeV2.Enum(), Index: new(uint64(21)), Term: new(uint64(4)), Data: change,
	})
	m.worker.Deliver(0, old)
	m.elect()
	m.follow(22)
	if bare, _ := m.commitUpdates(22); bare == 0 {
		t.Fatal("the commit of a configuration is delayed")
	}
}

// A member that marks its answer gets the commit index at once, until it answers without the mark.
func TestCommitUpdatesToWatchedMembersAreNotDelayed(t *testing.T) {
	m := delayingLeader(t)
	for i, c := range []struct {
		mark []byte
		want int
	}{{[]byte{1}, 1}, {[]byte{1}, 1}, {nil, 0}} {
		index := uint64(22 + i)
		m.ask(put(0, keyIn(0, "x"), "value"))
		m.settle()
		m.worker.Deliver(0, &raftpb.Message{
			Type: raftpb.MsgAppResp.Enum(), To: new(uint64(follower)), From: new(uint64(other)), Term: new(uint64(5)), Index: &index,
			Context: c.mark,
		})
		m.settle()
		if bare, _ := m.commitUpdates(index); bare != c.want {
			t.Errorf("answer %d with the mark %v: %d commit updates at once, want %d", i, c.mark, bare, c.want)
		}
	}
}
