// Package engine defines the ordered key-value store below the state machines: its interface, its errors and its limits.
//
// badgerdb and memdb implement Engine, and writeback wraps one; enginetest is the conformance suite. The engine does not
// know what its keys and values mean.
package engine

// Limits that every Engine guarantees, so that callers can compute what fits into a batch.
const (
	// MinKeyBytes is the length of the shortest key. Engines may store shorter ones for themselves.
	MinKeyBytes = 2
	// MaxKeyBytes is the length of the longest key.
	MaxKeyBytes = 4096
	// MaxValueBytes is the length of the longest value. The state machine splits longer ones into chunks.
	MaxValueBytes = 32 << 10
	// HeadBytes is how much of a longer value HeadReader.GetHead returns at least.
	HeadBytes = 24
	// WriteOverhead is what Batch.Size counts for each Set and Delete in addition to the lengths of key and value.
	WriteOverhead = 128
	// MaxApplyBytes is how much one log entry may add to a batch. The engines of nodes accept that much and the bookkeeping of the
	// partitions. It is part of the replicated state machine: a transaction that needs more is refused on all replicas.
	MaxApplyBytes = 8<<20 + 768<<10
)

// Reader reads one consistent state of an Engine. The byte slices that it returns are read-only. They are valid until the
// callback returns (Scan) or the reader is closed (Get).
type Reader interface {
	// Get returns the value of key, or ErrNotFound. It does not retain key.
	Get(key []byte) ([]byte, error)
	// Scan calls fn in byte order for every key in [start, end) until fn returns false or an error.
	// A nil end means no upper bound. With keysOnly values are not read and value is nil. fn may call Get and Scan,
	// and Set and Delete of the same batch, which the scan does not see.
	Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error
}

// HeadReader is a Reader that may find the beginning of a value with less work than the whole value.
type HeadReader interface {
	Reader
	// GetHead is Get, but the value may end after HeadBytes or more. omitted is the number of bytes that are missing.
	GetHead(key []byte) (head []byte, omitted int, err error)
}

// IntoReader is a Reader that may save an allocation and a copy if the caller has memory for the value.
type IntoReader interface {
	Reader
	// GetInto is Get, but the value may be at the start of room, if the capacity of that exceeds its length by IntoSlack. It may overwrite
	// all of that capacity, also if it fails.
	GetInto(room, key []byte) ([]byte, error)
}

// IntoSlack is what IntoReader.GetInto needs beyond the value.
const IntoSlack = 8

// GetInto calls that method of r if it has one, and otherwise Get.
func GetInto(r Reader, room, key []byte) ([]byte, error) {
	if into, ok := r.(IntoReader); ok {
		return into.GetInto(room, key)
	}
	return r.Get(key)
}

// View is a snapshot of an Engine for reading. Goroutines may share it. Close it after the last read.
type View interface {
	Reader
	// ScanReverse is Scan in descending order, with values.
	ScanReverse(start, end []byte, fn func(key, value []byte) (bool, error)) error
	Close()
}

// DeletionScanner is a View whose scans step over deleted keys until merges have removed them.
type DeletionScanner interface {
	View
	// ScanWithDeletions is Scan or ScanReverse that also calls fn for those keys, without a value.
	ScanWithDeletions(r KeyRange, reverse, keysOnly bool, fn func(key, value []byte, deleted bool) (bool, error)) error
}

// Batch is one atomic write. Its reads see its own writes. End it with exactly one Commit or Discard; a Discard after that does
// nothing. An Engine has at most one open Batch at a time.
type Batch interface {
	Reader
	// Set stores value under key and retains neither slice. It changes nothing and returns ErrTooLarge if Size would exceed
	// MaxBatchBytes or the value is longer than MaxValueBytes, and ErrBadKey for a key of an invalid length.
	Set(key, value []byte) error
	// Create is Set for a key that the caller knows to be absent. An engine may use that to save work.
	Create(key, value []byte) error
	// Delete removes key if it exists. It fails as Set does.
	Delete(key []byte) error
	// Size is the sum of key length, value length and WriteOverhead over all calls of Set, Create and Delete.
	Size() int
	// Commit makes all writes visible to every view opened afterwards; Engine.Sync makes them durable. After an error the
	// engine must not be used again.
	Commit() error
	Discard()
}

// BulkWriter is an Engine that commits writes without copying them to a Batch first.
type BulkWriter interface {
	Engine
	// WriteAll commits the writes as one Batch would, with the same limits. Each key may appear once. It may reorder the slice, and retains
	// nothing. Only the writer may call it, without an open batch.
	WriteAll(writes []Write) error
}

// Write sets or deletes a key.
type Write struct {
	Key, Value []byte
	Deleted    bool // removes the key
}

// Engine is an ordered map of bytes that stores all replicas of a node. After a crash it has the state after some commit, which
// is not older than the last successful Sync or the last Open.
type Engine interface {
	// View opens a consistent view of everything committed so far.
	View() View
	// Batch opens a write batch. Only one may be open.
	Batch() Batch
	// MaxBatchBytes is the largest Batch.Size that can be committed.
	MaxBatchBytes() int
	// DiskBytes is the engine's size on disk, 0 for an engine in memory.
	DiskBytes() int64
	// Sync makes everything committed so far durable (fsync). Only the writer may call it, without an open batch. After an
	// error the engine must not be used again, as it is unknown what is durable.
	Sync() error
	// Close syncs, unless the engine has failed, and releases its resources.
	Close() error
}
