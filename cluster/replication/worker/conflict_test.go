package worker_test

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
)

// A follower serves no reads, and is not restored, until its log has matched that of its present leader.
func TestFollowerWaitsUntilItsLogHasMatched(t *testing.T) {
	m := followerWithDamage(t)
	heartbeat := func(commit uint64) {
		m.worker.Deliver(0, &raftpb.Message{
			Type: raftpb.MsgHeartbeat.Enum(), To: new(uint64(follower)), From: new(uint64(other)), Term: new(uint64(5)), Commit: &commit,
		})
		m.settle()
	}
	heartbeat(0)
	if err, reads := m.restore(30), m.checker.published[0].Leader; !errors.Is(err, worker.ErrCannotRestore) || reads != 0 {
		t.Fatalf("restore: %v; reads are confirmed by %v", err, reads)
	}
	heartbeat(30)
	if reads, err := m.checker.published[0].Leader, m.restore(30); err != nil || reads != other {
		t.Fatalf("restore: %v; reads are confirmed by %v", err, reads)
	}
	m.settle()
}

// The snapshot has a higher index and a lower term than an entry that the replica has committed.
func TestConflictingSnapshotStopsWorker(t *testing.T) {
	m := followerWithData(t)
	m.worker.Deliver(0, appendFrom(4, 20, 3, 10, 30))
	m.worker.NodeDisconnected(leader.Node())
	m.settle()
	md, file := m.snapshot("other history", 40, 3, leader, follower, other)
	m.worker.DeliverSnapshot(0, &raftpb.Message{
		Type: raftpb.MsgSnap.Enum(), To: new(uint64(follower)), From: new(uint64(other)), Term: new(uint64(5)), Snapshot: &raftpb.Snapshot{Metadata: md},
	}, file)
	if err := m.turn(); !errors.As(err, new(*replica.ConflictError)) || m.worker.Installing() > 0 || m.get(0, "k") != "entry" {
		t.Fatalf("turn: %v; %d installations", err, m.worker.Installing())
	}
}
