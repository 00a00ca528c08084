package executor

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
)

// Prefetcher reads from the disk what commands will need, before the worker applies them. The worker's goroutine calls its methods, which
// must not block.
type Prefetcher interface {
	// Wanted reports whether reads wait for the disk at present.
	Wanted() bool
	// Prefetch begins the reads for a command. It must not retain cmd.
	Prefetch(p ring.PartitionID, cmd []byte)
}

// PrefetchWith must be called before Run, if at all.
func (e *Executor) PrefetchWith(p Prefetcher) { e.loop.prefetcher = p }

// prefetch passes on the commands of a turn: those of this node's requests, and those that leaders have sent.
func (l *loop) prefetch(work *inbox) {
	if l.prefetcher == nil || !l.prefetcher.Wanted() {
		return
	}
	for _, op := range work.ops {
		if op.Kind == worker.Write {
			l.prefetcher.Prefetch(op.Group, op.Data)
		}
	}
	for _, m := range work.messages {
		if m.Message.GetType() != raftpb.MsgApp {
			continue
		}
		for _, e := range m.Message.GetEntries() {
			if e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0 {
				l.prefetcher.Prefetch(ring.PartitionID(m.Group), e.GetData())
			}
		}
	}
}
