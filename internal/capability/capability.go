// Package capability declares optional methods that one package finds by type assertion on the types of another, since released
// interfaces cannot gain methods. Each implementation asserts its capabilities at compile time. Otherwise a changed signature would
// switch one off, and still compile.
//
// An interface belongs here only if its consumer cannot name the implementing type.
package capability

import (
	"context"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// Retainer is a view that keeps the memtables of its moment alive after the engine has flushed them. See storage/writeback.
type Retainer interface {
	Retained(visit func(id any, bytes int64))
}

// BackgroundSyncer is an engine that can sync while its owner goes on writing.
type BackgroundSyncer interface {
	// StartSync starts a sync of everything committed so far. The writer polls done between batches until it returns true or an
	// error, which means the same as one of Sync.
	StartSync() (done func() (bool, error))
}

// Backgrounder is a view that can be read without changing the page cache.
type Backgrounder interface{ Background() engine.View }

// BackgroundCounter is an engine that counts the bytes that its views from Background read from the disk.
type BackgroundCounter interface{ BackgroundBytes() int64 }

// LossRecorder is an engine that knows in which ranges it has lost keys.
type LossRecorder interface{ Lost() []engine.KeyRange }

// Recoverer is a view of badgerdb. Its Recovery is a RecoveryView.
type Recoverer interface{ Recovery() engine.View }

// RecoveryView is a view of badgerdb that also reads the damaged tables that were set aside.
type RecoveryView interface {
	engine.View
	Recover(key, head []byte) ([]byte, error)
	Guess(key []byte) ([]byte, error)
	ScanRemains(r engine.KeyRange, fn func(key []byte) (bool, error)) error
}

// CommitComparer is a view of badgerdb, which knows whether one commit has written some records.
type CommitComparer interface {
	WrittenTogether(keys [][]byte) (bool, error)
}

// OnlyCopier is a worker.SnapshotFile that may be the only copy of its state.
type OnlyCopier interface{ OnlyCopy() bool }

// Severable is a watch.Cluster whose node may lose contact with the other nodes. Its change logs then stand still without an error.
// Neither method blocks.
type Severable interface {
	// CutOff returns an error if a watcher of all partitions may miss changes that other nodes get.
	CutOff() error
	// CutOffFrom is CutOff for a watcher of one partition.
	CutOffFrom(p ring.PartitionID) error
}

// Divisible is a watch.Cluster that can ask one partition without the others.
type Divisible interface {
	// PartitionIndex is AppliedIndexes for one partition.
	PartitionIndex(ctx context.Context, p ring.PartitionID) (uint64, error)
}

// Flusher is the writer of a backup that buffers. Flush sends what was written.
type Flusher interface{ Flush() error }

// AcceptQueue is a listener whose queue can be emptied before it is closed.
type AcceptQueue interface {
	// RefuseNew keeps further connections out of the queue, if the system can. It returns false if there is no queue.
	RefuseNew() bool
	HasQueued() bool
}
