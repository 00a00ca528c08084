package worker_test

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

// stateChecker is the StateListener of a testNode. Together with the node's outbox and engine it checks in every test what
// StateListener and LockShadow promise: it compares every message and every commit with the state that was published before.
type stateChecker struct {
	m         *testNode
	published map[ring.PartitionID]worker.ReplicaState
	look      func() // called before and after each visible change
}

func newStateChecker(m *testNode) *stateChecker {
	return &stateChecker{m: m, published: make(map[ring.PartitionID]worker.ReplicaState), look: func() {}}
}

// ReplicasChanged implements worker.StateListener.
func (b *stateChecker) ReplicasChanged(changed []worker.ReplicaState) {
	b.m.t.Helper()
	for _, s := range changed {
		old, known := b.published[s.Group]
		if known && old.Replica == s.Replica && old.Term > s.Term {
			b.m.t.Fatalf("group %d: term %d is published behind %d", s.Group, s.Term, old.Term)
		}
		if known && old.Leading && s.Leading && old.Term == s.Term && (old.Commit > s.Commit || old.Applied > s.Applied || old.Serving && !s.Serving) {
			b.m.t.Fatalf("group %d: %+v is published behind %+v", s.Group, s.ReplicaState, old.ReplicaState)
		}
		if s.Leading {
			b.checkLeader(&s)
		}
		b.published[s.Group] = s
	}
	b.look()
}

// checkLeader compares a leader's state with the engine.
func (b *stateChecker) checkLeader(s *worker.ReplicaState) {
	b.m.t.Helper()
	shown := b.m.meta(s.Group)
	if s.Applied > shown.Applied || s.Applied > s.Commit {
		b.m.t.Fatalf("group %d: %+v is published while the engine shows index %d", s.Group, s.ReplicaState, shown.Applied)
	}
	if s.Serving && shown.AppliedTerm != s.Term {
		b.m.t.Fatalf("group %d: serves in term %d while the engine shows an entry of term %d", s.Group, s.Term, shown.AppliedTerm)
	}
	b.checkVoters(s)
}

// checkVoters checks that the published configuration is the applied one.
func (b *stateChecker) checkVoters(s *worker.ReplicaState) {
	b.m.t.Helper()
	conf, err := replica.DecodeConf(b.m.meta(s.Group).Conf)
	if err != nil {
		b.m.t.Fatal(err)
	}
	if !slices.Equal(s.Voters, conf.GetVoters()) || !slices.Equal(s.Outgoing, conf.GetVotersOutgoing()) {
		b.m.t.Fatalf("group %d: voters %v and %v are published, %v are in force", s.Group, s.Voters, s.Outgoing, conf)
	}
}

// ReplicaRemoved implements worker.StateListener.
func (b *stateChecker) ReplicaRemoved(p ring.PartitionID) { delete(b.published, p) }

// checkMessage checks that everything that a message reveals was published before.
func (b *stateChecker) checkMessage(p ring.PartitionID, msg *raftpb.Message) {
	b.m.t.Helper()
	b.look()
	s, ok := b.published[p]
	if !ok || uint64(s.Replica) != msg.GetFrom() {
		b.m.t.Fatalf("group %d: %v is sent by a replica that is not published", p, msg)
	}
	term := msg.GetTerm()
	if kind := msg.GetType(); kind == raftpb.MsgPreVote || kind == raftpb.MsgPreVoteResp && !msg.GetReject() {
		term-- // a pre-vote names the next term, to which no replica has moved yet
	}
	if term > s.Term {
		b.m.t.Fatalf("group %d: %v leaves while term %d is published", p, msg, s.Term)
	}
	if !s.Leading || term < s.Term {
		return // of an earlier leadership, which confirms no reads
	}
	if commit := max(msg.GetCommit(), msg.GetSnapshot().GetMetadata().GetIndex()); commit > s.Commit {
		b.m.t.Fatalf("group %d: %v leaves while commit index %d is published", p, msg, s.Commit)
	}
	b.checkVoters(&s)
}

// confirmRead sets the term of a read to the published one.
func (b *stateChecker) confirmRead(op *worker.Op) {
	if op.Kind == worker.Read && op.Term == 0 {
		op.Term = b.published[op.Group].Term
	}
}

// readable calls fn for the replicas that may be read, of leaders and of followers.
func (b *stateChecker) readable(fn func(s *worker.ReplicaState)) {
	for _, s := range b.published {
		if s.Progress.Reached(1) {
			fn(&s)
		}
	}
}

// checkProgress checks that no more entries are published as applied than the engine shows.
func (b *stateChecker) checkProgress() {
	b.m.t.Helper()
	b.readable(func(s *worker.ReplicaState) {
		if shown := b.m.meta(s.Group).Applied; s.Progress.Reached(shown + 1) {
			b.m.t.Fatalf("group %d: progress beyond index %d, which the engine shows", s.Group, shown)
		}
	})
}

// locked returns the exclusively locked keys in a group's state.
func (b *stateChecker) locked(r engine.Reader, p ring.PartitionID) [][]byte {
	b.m.t.Helper()
	part, err := storage.OpenPartition(r, p)
	if err != nil {
		b.m.t.Fatal(err)
	}
	return part.Locks().ExclusiveKeys(nil, nil)
}

// commit commits a batch. It checks that the lock shadow covers all keys that are locked before or after the batch, from before
// its effects are visible until all of them are.
func (b *stateChecker) commit(batch engine.Batch) error {
	b.m.t.Helper()
	before := b.m.engine.View()
	defer before.Close()
	keys := make(map[ring.PartitionID][][]byte)
	b.checkProgress()
	b.readable(func(s *worker.ReplicaState) {
		keys[s.Group] = slices.Concat(b.locked(before, s.Group), b.locked(batch, s.Group))
	})
	b.checkShadows(keys)
	if err := batch.Commit(); err != nil {
		return err
	}
	b.checkShadows(keys)
	return nil
}

func (b *stateChecker) checkShadows(keys map[ring.PartitionID][][]byte) {
	b.m.t.Helper()
	b.look()
	b.readable(func(s *worker.ReplicaState) {
		for _, key := range keys[s.Group] {
			if !s.Locks.MayContain(key) {
				b.m.t.Fatalf("group %d: no shadow falls on %q", s.Group, key)
			}
		}
	})
}

// checkIdle checks that everything is published and no shadow remains.
func (b *stateChecker) checkIdle() {
	b.m.t.Helper()
	for _, g := range b.m.worker.Status() {
		s, ok := b.published[g.Partition]
		if !ok || s.Term != g.Term || s.Leading != (g.Role == "leader") {
			b.m.t.Fatalf("%+v, published is %+v", g, s.ReplicaState)
		}
		if s.Leading && (s.Commit != g.Commit || s.Applied != g.Applied) {
			b.m.t.Fatalf("%+v, published is %+v", g, s.ReplicaState)
		}
		if s.Progress.Reached(g.Applied+1) || g.Applied == g.Commit && !s.Progress.Reached(g.Applied) {
			b.m.t.Fatalf("%+v, its progress is %+v", g, s.Progress)
		}
		if g.InDoubt > 0 {
			continue
		}
		for i := range 64 { // keys for every mark of a shadow
			if s.Locks.MayContain([]byte{byte(i)}) {
				b.m.t.Fatalf("group %d: a shadow falls where nothing is locked", g.Partition)
			}
		}
	}
}

// checkedEngine is the node's engine. stateChecker checks its commits.
type checkedEngine struct {
	engine.Engine
	checker *stateChecker
}

func (e checkedEngine) Batch() engine.Batch { return checkedBatch{e.Engine.Batch(), e.checker} }

type checkedBatch struct {
	engine.Batch
	checker *stateChecker
}

func (b checkedBatch) Commit() error { return b.checker.commit(b.Batch) }
