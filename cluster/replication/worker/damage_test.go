package worker_test

import (
	"bytes"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// lossyEngine fails the reads of batches at one key, like an engine that has lost it.
type lossyEngine struct {
	engine.Engine
	key *[]byte
}

func (e lossyEngine) Batch() engine.Batch { return lossyBatch{e.Engine.Batch(), e.key} }

type lossyBatch struct {
	engine.Batch
	key *[]byte
}

func (b lossyBatch) Get(key []byte) ([]byte, error) {
	if bytes.Equal(key, *b.key) {
		return nil, engine.Corruptf("lost")
	}
	return b.Batch.Get(key)
}

// haltedFollower returns node 2 with a replica of partition 0 that has applied up to 20, and has halted at entry 21.
func haltedFollower(t *testing.T) (m *testNode, mend func()) {
	t.Helper()
	var lost []byte
	m = newTestNode(t)
	m.wrapEngine = func(e engine.Engine) engine.Engine { return lossyEngine{e, &lost} }
	m.openDisks()
	if err := m.tryOpen(2); err != nil {
		t.Fatal(err)
	}
	m.install("first", 20, 3)
	lost = layout.AppendItemKey(nil, 0, []byte("k"))
	m.worker.Deliver(0, appendFrom(4, 20, 3, 2, 22))
	m.settle()
	if !m.worker.Damaged(0) || m.meta(0).Applied != 20 {
		t.Fatalf("damaged: %t, applied up to %d", m.worker.Damaged(0), m.meta(0).Applied)
	}
	return m, func() { lost = nil }
}

// wantAcknowledged appends the entry after last, and expects its acknowledgement with a condition.
func (m *testNode) wantAcknowledged(last uint64, c replica.Condition) {
	m.t.Helper()
	report := uint64(c) | 1<<8 // replica.unindexedFlag, since the node has no metadata
	m.sent = nil
	m.worker.Deliver(0, appendFrom(4, last, 4, 1, last+1))
	if err := m.turn(); err != nil {
		m.t.Fatal(err)
	}
	if !slices.ContainsFunc(m.sent, func(a *raftpb.Message) bool {
		return a.GetType() == raftpb.MsgAppResp && !a.GetReject() && a.GetIndex() == last+1 && a.GetVote() == report
	}) {
		m.t.Fatalf("entry %d is not acknowledged with condition %d: %v", last+1, c, m.sent)
	}
}

func TestHaltedReplicaStoresEntriesUntilItIsRestored(t *testing.T) {
	m, mend := haltedFollower(t)
	m.wantAcknowledged(22, replica.Halted)
	mend()
	if err := m.restore(22); err != nil {
		t.Fatal(err)
	}
	m.wantAcknowledged(23, replica.Halted)
	if !m.worker.Restoring(0) {
		t.Fatal("the installation has ended too early to show anything")
	}
	m.settle()
	m.wantAcknowledged(24, replica.Healthy)
	if got := m.meta(0).Applied; got != 25 || m.get(0, "k") != "entry" {
		t.Errorf("applied up to %d, k is %q", got, m.get(0, "k"))
	}
}

func TestHaltedReplicaVotes(t *testing.T) {
	m, _ := haltedFollower(t)
	m.worker.NodeDisconnected(leader.Node())
	m.worker.Deliver(0, &raftpb.Message{
		Type: raftpb.MsgVote.Enum(), To: new(uint64(follower)), From: new(uint64(other)), Term: new(uint64(9)), Index: new(uint64(22)), LogTerm: new(uint64(4)),
	})
	m.settle()
	if state, _ := m.log.HardState(0); state.Term != 9 || state.Vote != uint64(other) {
		t.Errorf("%+v", state)
	}
}

// A halted replica with the longest log must lead, so that the healthy one gets its entries. Then it hands over.
func TestHaltedLeaderServesNothingAndHandsOver(t *testing.T) {
	m, _ := haltedFollower(t)
	m.elect()
	m.ask(put(0, "other", "v")).want(t, engine.ErrCorrupt)
	m.follow(23)
	m.ask(put(0, "other", "v")).want(t, replica.ErrDropped)
	m.worker.Tick(m.now)
	m.settle()
	if !slices.ContainsFunc(m.sent, func(a *raftpb.Message) bool { return a.GetType() == raftpb.MsgTimeoutNow && a.GetTo() == uint64(other) }) {
		t.Errorf("no transfer of the leadership: %v", m.sent)
	}
}

func TestSnapshotOfRaftHealsAHaltedReplica(t *testing.T) {
	m, mend := haltedFollower(t)
	mend()
	m.install("second", 40, 4)
	m.wantAcknowledged(40, replica.Healthy)
	if err := m.verify(); err != nil || m.meta(0).Applied != 41 {
		t.Errorf("applied up to %d: %v", m.meta(0).Applied, err)
	}
}

func TestHaltedReplicaGoesOnIfItsDataIsWhole(t *testing.T) {
	m, mend := haltedFollower(t)
	mend()
	m.worker.UnmarkDamaged(0)
	m.settle()
	m.wantAcknowledged(22, replica.Healthy)
	if got := m.meta(0).Applied; got != 23 {
		t.Errorf("applied up to %d", got)
	}
}
