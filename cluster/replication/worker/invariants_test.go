package worker_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// Each case breaks one of the checked invariants of DESIGN.md, and expects that the node stops at that check.
func TestBrokenInvariantsStopTheNode(t *testing.T) {
	for name, c := range map[string]struct {
		start  func(*testing.T) *testNode
		damage func(*testNode)
		want   string
	}{
		"vote that the log lacks": {followerWithData, func(m *testNode) {
			m.worker.Deliver(0, vote(leader, 5))
			m.settle()
			m.changeLog(func(b *raftlog.Batch) { b.SetHardState(0, raftlog.HardState{Replica: uint64(follower) + 1}) })
			m.worker.Deliver(0, vote(leader, 5)) // raft grants it again without a write
		}, "the vote for 1.1 in term 5 is not in the log"},
		"entry that the log lacks": {followerWithData, func(m *testNode) {
			m.worker.Deliver(0, appendFrom(4, 20, 3, 1, 21))
			m.checker.look = func() { m.changeLog(func(b *raftlog.Batch) { b.Reset(0, 20, 3) }) } // also as the acknowledgement is sent
		}, "entry 21 is to be applied before it is in the log"},
		"entry applied twice": {followerWithData, func(m *testNode) {
			m.worker.MisplaceApplied(0, 21)
			m.worker.Deliver(0, appendFrom(4, 20, 3, 1, 21))
		}, "entry 21 is to be applied after 21"},
		"snapshot older than the state": {followerWithData, func(m *testNode) {
			m.worker.MisplaceApplied(0, 30)
			m.deliverSnapshot("old", 30, 4)
		}, "snapshot at index 30, but 30 is applied"},
		"snapshot of other entries": {followerWithData, func(m *testNode) {
			m.worker.MisplaceApplied(0, 21)
			m.worker.ForceSnapshot(0)
		}, "the state machine is at index 20, raft at 21"},
		"applied beyond the commit index": {ready, func(m *testNode) {
			m.worker.MisplaceApplied(0, 1000)
			m.ask(put(0, "k", "v"))
		}, "entry 1000 is applied, but the commit index is"},
		"leadership without its state": {ready, func(m *testNode) {
			m.ask(put(0, "k", "v"))
			m.worker.LoseLeader(0)
		}, "but not the leader"},
		"read of a locked key": {ready, func(m *testNode) {
			m.vote(txnPart{p: 0, seq: 1, puts: []string{"x"}})
			m.worker.ForceGrant(m.askAndWait(read(0, "x")).op)
		}, "the lock queue grants a read of a locked key"},
		"second answer": {ready, func(m *testNode) { m.worker.ForceGrant(m.ask(read(0, "x")).op) }, "a request is answered twice"},
	} {
		t.Run(name, func(t *testing.T) {
			m := c.start(t)
			err := errorOrPanic(func() error {
				c.damage(m)
				return m.turn()
			})
			if got := fmt.Sprint(err); !strings.Contains(got, "broken invariant") || !strings.Contains(got, c.want) {
				t.Errorf("got %s, want a broken invariant: %s", got, c.want)
			}
		})
	}
}

// A write of another node reaches the worker as it was sent. None may stop the node.
func TestMalformedWritesAreRefused(t *testing.T) {
	m := ready(t)
	empty := m.ask(&worker.Op{Kind: worker.Write})
	m.settle()
	empty.want(t, replica.ErrDropped)
	whole := put(0, "k", "v").Data
	for n := 1; n < len(whole); n++ {
		if res := m.askAndSettle(&worker.Op{Kind: worker.Write, Data: slices.Clone(whole[:n])}); res.Status != command.StatusInvalid {
			t.Errorf("the first %d bytes of a put: %v", n, res.Status)
		}
	}
}

// changeLog writes to the raft log without the worker's knowledge.
func (m *testNode) changeLog(change func(*raftlog.Batch)) {
	m.t.Helper()
	var b raftlog.Batch
	change(&b)
	if err := m.log.Write(&b, true); err != nil {
		m.t.Fatal(err)
	}
}

func errorOrPanic(fn func() error) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("panic: %v", reason)
		}
	}()
	return fn()
}
