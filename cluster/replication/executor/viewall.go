package executor

import (
	"context"

	"github.com/ringkv/ringkv/cluster/replication/keyread"
	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// KeysRead is the part of ViewAll in one partition.
type KeysRead struct {
	Partition ring.PartitionID
	Keys      [][]byte
	Follower  bool           // another node leads the partition
	Failed    bool           // the view says nothing about the keys; if the caller sets it, the partition is left out
	Clock     command.Millis // of the partition, at its leader; ViewAll sets it

	request *request
}

// ViewAll is View and FollowerView for many partitions: with one question to each other node, and one view, which the caller must close.
// It waits for no lock. It sets Failed where a read is not confirmed, the replica is behind, or a transaction may hold a key. It calls
// begun before it waits, when the reads that cannot even begin have failed. It must not be called before Start.
func (e *Executor) ViewAll(ctx context.Context, reads []KeysRead, begun func()) engine.View {
	e.beginAll(reads)
	begun()
	confirmed := make([]keyread.Read, len(reads))
	for i := range reads {
		r, c := &reads[i], &confirmed[i]
		if c.Err = readindex.ErrUnconfirmed; !r.Failed {
			q := r.request
			c.Err = e.await(ctx, q, func() {
				if *c, r.Clock = q.replica.read(r.Partition, q.index, r.Keys), q.clock; q.replica.leading {
					r.Clock = q.replica.clock.Now(e.loop.now())
				}
			})
		}
	}
	v := keyread.Open(e.engine, confirmed)
	for i := range reads {
		if reads[i].Failed = confirmed[i].Err != nil; !reads[i].Failed {
			e.samples.read(reads[i].Partition, reads[i].Keys...)
		}
	}
	return v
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
