package worker_test

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

const commitDelay = time.Millisecond

var bothGroups = []ring.PartitionID{0, 1}

// nodeWithTwoPrepares returns a node that delays syncs of the log, and the prepares of a transaction in two groups.
func nodeWithTwoPrepares(t *testing.T) (m *testNode, one, other txnPart) {
	t.Helper()
	m = newTestNode(t)
	m.groupCommitDelay = commitDelay
	m.bootstrap()
	m.open()
	m.settle()
	one = txnPart{p: 0, seq: 5, age: 5, groups: bothGroups, puts: []string{"x"}}
	other = one
	other.p = 1
	return m, one, other
}

// syncs counts the syncs of the log while fn runs.
func (m *testNode) syncs(fn func()) uint64 {
	before := m.log.Stats().Syncs
	fn()
	return m.log.Stats().Syncs - before
}

func TestPreparesShareASync(t *testing.T) {
	m, one, other := nodeWithTwoPrepares(t)
	var first, second *answer
	n := m.syncs(func() {
		first = m.askAndWait(one.op())
		if until, some := m.worker.Delayed(); !some || until != m.now+commitDelay {
			t.Fatalf("waits %t until %v; it is %v", some, until, m.now)
		}
		second = m.ask(other.op())
		m.settle()
	})
	first.wantReply(t, command.ReplyYes, command.ReasonNone)
	second.wantReply(t, command.ReplyYes, command.ReasonNone)
	if n != 1 {
		t.Errorf("%d syncs", n)
	}
	if _, some := m.worker.Delayed(); some {
		t.Error("still waits")
	}
}

func TestGroupCommitDelayIsLimited(t *testing.T) {
	m, one, _ := nodeWithTwoPrepares(t)
	a := m.askAndWait(one.op())
	m.waitFor(commitDelay - 1)
	a.wantPending(t)
	m.waitFor(1)
	a.wantReply(t, command.ReplyYes, command.ReasonNone)
}

func TestTickEndsGroupCommitDelay(t *testing.T) {
	m, one, _ := nodeWithTwoPrepares(t)
	a := m.askAndWait(one.op())
	m.worker.Tick(m.now) // the clock stands still
	m.settle()
	a.wantReply(t, command.ReplyYes, command.ReasonNone)
}

// Any other request ends the delay, also one to a third group.
func TestOtherRequestsEndGroupCommitDelay(t *testing.T) {
	const third = ring.MetaPartition
	for name, op := range map[string]*worker.Op{
		"a put":                put(third, "y", "v"),
		"a put where it waits": put(0, keyIn(0, "y"), "v"),
		"another transaction":  txnPart{p: third, seq: 6, age: 6, groups: []ring.PartitionID{1, third}}.op(),
		"one of a single part": txnPart{p: third, seq: 6, age: 6, kind: command.KindSingle}.op(),
	} {
		t.Run(name, func(t *testing.T) {
			m, one, _ := nodeWithTwoPrepares(t)
			a := m.askAndWait(one.op())
			m.askAndSettle(op)
			a.wantReply(t, command.ReplyYes, command.ReasonNone)
		})
	}
}

func TestNoGroupCommitDelayWithoutMissingPrepares(t *testing.T) {
	for name, c := range map[string]txnPart{
		"the only part":                 {p: 0, seq: 5, age: 5, puts: []string{"x"}},
		"the other is not on this node": {p: 0, seq: 5, age: 5, groups: []ring.PartitionID{0, 7}, puts: []string{"x"}},
		"one group after the other":     {p: 0, seq: 5, age: 5, attempt: 2, groups: bothGroups, puts: []string{"x"}},
	} {
		t.Run(name, func(t *testing.T) {
			m, _, _ := nodeWithTwoPrepares(t)
			m.askAndSettle(c.op())
		})
	}
	t.Run("the other is in the log", func(t *testing.T) {
		m, one, other := nodeWithTwoPrepares(t)
		a := m.askAndWait(one.op())
		m.waitFor(commitDelay)
		a.wantReply(t, command.ReplyYes, command.ReasonNone)
		m.askAndSettle(other.op())
	})
	t.Run("the other is in the log as the ordered prepare of a mixed attempt", func(t *testing.T) {
		m, one, other := nodeWithTwoPrepares(t)
		one.ordered = true
		m.askAndSettle(one.op())
		m.askAndSettle(other.op())
	})
}

// The delayed entry is in no log yet. If its group is destroyed, only the answer is lost.
func TestGroupIsDestroyedDuringGroupCommitDelay(t *testing.T) {
	m, one, other := nodeWithTwoPrepares(t)
	a := m.askAndWait(one.op())
	if err := m.worker.DestroyReplica(0, replica.MakeID(1, 1)); err != nil {
		t.Fatal(err)
	}
	a.want(t, replica.ErrOutcomeUnknown)
	m.settle()
	m.askAndSettle(other.op())
	m.askAndSettle(put(1, keyIn(1, "y"), "v"))
}

// Maintenance goes on while prepares keep coming that each cause a delay.
func TestInstallProceedsBetweenGroupCommits(t *testing.T) {
	m := followerOfBoth(t)
	md, s := m.snapshotOf(2, "third", put(2, "k", "v").Data, 20, 3, leader, follower, other)
	m.deliverTo(2, follower, md, s)
	for i := range uint64(10) {
		m.worker.Deliver(0, prepareAt(21+i))
		if err := m.turn(); err != nil {
			t.Fatal(err)
		}
		m.now += commitDelay
	}
	if m.worker.Restoring(2) {
		t.Fatal("the snapshot is not installed")
	}
}

// A delayed entry is not on disk, and the node has not acknowledged it.
func TestFollowerLogIsReplacedDuringGroupCommitDelay(t *testing.T) {
	for name, c := range map[string]struct {
		comes func(m *testNode) error
		last  uint64
	}{
		"another leader's entries": {func(m *testNode) error { m.worker.Deliver(0, appendFrom(4, 20, 3, 2, 22)); return nil }, 22},
		"a snapshot":               {func(m *testNode) error { m.deliverSnapshot("later", 30, 4); return nil }, 30},
		"a restore":                {func(m *testNode) error { return m.restore(25) }, 25},
	} {
		t.Run(name, func(t *testing.T) {
			m := followerOfBoth(t)
			m.sent = nil
			m.worker.Deliver(0, prepareAt(21))
			m.settle()
			if last := m.log.LastIndex(0); last != 20 || len(m.sent) > 0 {
				t.Fatalf("does not wait: the log ends at %d, sent is %v", last, m.sent)
			}
			if err := c.comes(m); err != nil {
				t.Fatal(err)
			}
			m.settle()
			m.worker.Deliver(0, appendFrom(4, c.last, 4, 1, c.last+1))
			m.settle()
			if applied := m.meta(0).Applied; applied != c.last+1 || len(m.snapshots) > 0 {
				t.Errorf("applied up to %d, %d snapshot files left", applied, len(m.snapshots))
			}
		})
	}
}

// followerOfBoth returns node 2, which follows in both groups at index 20 and delays syncs.
func followerOfBoth(t *testing.T) *testNode {
	t.Helper()
	m := newTestNode(t)
	m.groupCommitDelay = commitDelay
	m.openDisks()
	if err := m.tryOpen(2); err != nil {
		t.Fatal(err)
	}
	for _, p := range bothGroups {
		md, s := m.snapshotOf(p, "first", put(p, "k", "first").Data, 20, 3, leader, follower, other)
		m.deliverTo(p, follower, md, s)
		m.settle()
	}
	return m
}

// prepareAt returns a leader's message in term 3 with one prepare of a transaction in both groups.
func prepareAt(index uint64) *raftpb.Message {
	c := txnPart{p: 0, seq: index, age: 5, groups: bothGroups, puts: []string{"x"}}
	m := appendFrom(3, index-1, 3, 1, 20)
	m.Entries[0].Data = c.op().Data
	return m
}
