package rangeread

import (
	"context"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
)

// ChangeLog has the recent changes of a node's replicas. changelog.Log documents the methods. It must show the changes of a
// transaction before Leader.Locked stops reporting its locks.
type ChangeLog interface {
	Through(p ring.PartitionID) uint64
	Read(p ring.PartitionID, after uint64, maxBytes int) (change.History, error)
}

// Leader is a node during one Verify. Both methods fail if it does not lead all partitions.
type Leader interface {
	// Confirm returns once the node's replicas have every write that was acknowledged before the call. It may leave the proof
	// that the node still leads to the reader: see Cluster.Unconfirmed.
	Confirm(ctx context.Context, partitions []ring.PartitionID) error
	// Locked reports whether a transaction holds a key or a range exclusively that is in r or overlaps it. It does not wait for locks.
	Locked(ctx context.Context, partitions []ring.PartitionID, r Range) (bool, error)
}

// Open is a node's part of S1. It calls open, which opens a view, and returns marks that the view has reached.
func Open[V any](log ChangeLog, partitions []ring.PartitionID, open func() V) (V, []Mark) {
	marks := noteMarks(log, partitions) // first: Verify would not look at a change between the view and later marks
	return open(), marks
}

func noteMarks(log ChangeLog, partitions []ring.PartitionID) []Mark {
	marks := make([]Mark, len(partitions))
	for i, p := range partitions {
		marks[i] = Mark{p, log.Through(p)}
	}
	return marks
}

// Verify is a node's part of S2. It returns nil if the range had no change from the marks until the call, and no transaction that may
// have committed by then has yet to change it. Errors: ErrChanged, and those of l.
func Verify(ctx context.Context, l Leader, log ChangeLog, c Check) error {
	partitions := make([]ring.PartitionID, len(c.Marks))
	for i, m := range c.Marks {
		partitions[i] = m.Partition
	}
	if err := l.Confirm(ctx, partitions); err != nil {
		return err
	}
	// Locks come before changes: a transaction that ends between both checks is then found by the first.
	if err := checkLocks(ctx, l, partitions, c.Range); err != nil {
		return err
	}
	return checkChanges(log, c)
}

func checkLocks(ctx context.Context, l Leader, partitions []ring.PartitionID, r Range) error {
	locked, err := l.Locked(ctx, partitions, r)
	if err == nil && locked {
		return ErrChanged
	}
	return err
}

func checkChanges(log ChangeLog, c Check) error {
	if slices.ContainsFunc(c.Marks, func(m Mark) bool { return changedSince(log, m, c.Range) }) {
		return ErrChanged
	}
	return nil
}

// historyBytes is how much of the change log Verify has in memory at a time.
const historyBytes = 256 << 10

// changedSince reports whether a key in r has changed since a mark, or the log cannot tell.
func changedSince(log ChangeLog, m Mark, r Range) bool {
	through := log.Through(m.Partition)
	if m.Index == 0 || through < m.Index {
		return true
	}
	for after := m.Index; after < through; {
		h, err := log.Read(m.Partition, after, historyBytes)
		if err != nil || h.Through <= after || slices.ContainsFunc(h.Changes, func(c change.Change) bool { return r.Contains(c.Key) }) {
			return true
		}
		after = h.Through
	}
	return false
}
