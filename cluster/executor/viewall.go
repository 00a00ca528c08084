package executor

import (
	"context"

	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// KeysRead is the part of ViewAll in one partition.
type KeysRead struct {
	Partition ring.PartitionID
	Keys      [][]byte
	Follower  bool // another node leads the partition
	Failed    bool // the view says nothing about the keys; if the caller sets it, the partition is left out

	request *request
	replica replicaState
	index   uint64 // the engine must have applied it
	since   uint64 // of the lock filter
}

// ViewAll is View and FollowerView for many partitions: with one question to each other node, and one view, which the caller must close.
// It waits for no lock. It sets Failed where a read is not confirmed, the replica is behind, or a transaction may hold a key. It calls
// begun before it waits, when the reads that cannot even begin have failed. It must not be called before Start.
func (e *Executor) ViewAll(ctx context.Context, reads []KeysRead, begun func()) engine.View {
	e.beginAll(reads)
	begun()
	for i := range reads {
		if r := &reads[i]; !r.Failed {
			q := r.request
			r.Failed = e.await(ctx, q, func() { r.replica, r.index = q.replica, max(q.index, 1) }) != nil
		}
	}
	for i := range reads {
		r, free := &reads[i], false
		if r.isShown() { // before the look at the locks, which are those of the applied entries
			r.since, free = r.replica.locks.Check(r.Keys)
		}
		r.Failed = !free
	}
	v := e.engine.View()
	restoring := e.ClientsWait()
	for i := range reads {
		r := &reads[i]
		if r.Failed = restoring || !r.isShown() || !r.replica.locks.UnchangedSince(r.since); !r.Failed {
			e.samples.read(r.Keys...)
		}
	}
	return v
}

func (r *KeysRead) isShown() bool {
	return !r.Failed && r.replica.progress != nil && r.replica.progress.Reached(r.index)
}

// beginAll gives each read a request that has begun, or lets it fail.
func (e *Executor) beginAll(reads []KeysRead) {
	err := e.reads.start(func() error {
		for i := range reads {
			if r := &reads[i]; !r.Failed {
				r.request = e.newRequest(r.Partition, worker.Read)
				r.request.confirmOnly, r.request.follower = true, r.Follower
				if r.Failed = e.reads.read(r.request) != nil; r.Failed {
					e.release(r.request)
				}
			}
		}
		return nil
	})
	for i := 0; err != nil && i < len(reads); i++ {
		reads[i].Failed = true
	}
}
