package executor

import (
	"context"

	"github.com/ringkv/ringkv/cluster/replication/keyread"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// FollowerView returns the state of a group that another node leads, from this node's replica. It has every write acknowledged before
// the call, as of a moment at which no transaction held one of the keys exclusively. The caller must close the view. clock is the
// partition's clock at the leader.
//
// It returns false if the request must go to the leader: that one did not confirm the read, this replica is behind, a transaction
// may hold a key, or the replica serves no clients.
func (e *Executor) FollowerView(ctx context.Context, p ring.PartitionID, keys ...[]byte) (v engine.View, clock command.Millis, ok bool) {
	r := e.newRequest(p, worker.Read)
	r.confirmOnly, r.follower = true, true
	var read keyread.Read
	if e.run(ctx, r, func() { read, clock = r.replica.read(p, r.index, keys), r.clock }) != nil {
		return nil, 0, false
	}
	if v, ok = e.open(read); !ok {
		return nil, 0, false
	}
	e.samples.read(p, keys...)
	return v, clock, true
}

// LeaderLate reports whether FollowerView may fail for p only because its leader has lately been slow to confirm reads.
func (e *Executor) LeaderLate(p ring.PartitionID) bool {
	e.reads.mu.Lock()
	defer e.reads.mu.Unlock()
	return e.reads.index.Late(p)
}

// beginAsFollower starts a read if the leader's build can confirm it. The caller must hold mu.
func (r *reads) beginAsFollower(p ring.PartitionID, q *request) bool {
	s, leader := r.replicas[p], r.index.Leader(p)
	if s.progress == nil || s.progress.Behind() { // the leader would probably name a higher index
		return false
	}
	return leader != 0 && r.index.ReadAsFollower(p, q)
}
