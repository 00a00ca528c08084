package sim

import (
	"errors"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
)

// changeLog is a node's recent changes in memory. Package changelog needs real files.
type changeLog struct {
	w       *world
	written []change.Batch
	batches map[ring.PartitionID][]change.Batch // adjacent ones; the first only says where the log begins
}

var (
	_ worker.ChangeLog    = (*changeLog)(nil)
	_ rangeread.ChangeLog = (*changeLog)(nil)
)

// keptBatches is few, so that slow readers meet a log that has lost what they ask for.
const keptBatches = 24

var errCompacted = errors.New("the changes are no longer in the log")

// SetApplied implements worker.ChangeLog.
func (l *changeLog) SetApplied(p ring.PartitionID, applied uint64) {
	l.batches[p] = []change.Batch{{Through: applied}}
}

// Forget implements worker.ChangeLog.
func (l *changeLog) Forget(p ring.PartitionID) { delete(l.batches, p) }

// Write implements worker.ChangeLog.
func (l *changeLog) Write(batches []change.Batch) {
	l.written = l.written[:0]
	for _, b := range batches {
		b.Data = slices.Clone(b.Data)
		l.written = append(l.written, b)
	}
}

// Publish implements worker.ChangeLog.
func (l *changeLog) Publish() {
	for _, b := range l.written {
		if through := l.Through(b.Partition); b.From != through {
			l.w.violate("partition %d: the change log ends at %d, and gets the changes after %d", b.Partition, through, b.From)
		}
		kept := l.batches[b.Partition]
		kept = append(kept, b)
		l.batches[b.Partition] = kept[max(0, len(kept)-keptBatches):]
	}
}

// Through implements rangeread.ChangeLog.
func (l *changeLog) Through(p ring.PartitionID) uint64 {
	if kept := l.batches[p]; len(kept) > 0 {
		return kept[len(kept)-1].Through
	}
	return 0
}

// Read implements rangeread.ChangeLog. It returns one batch.
func (l *changeLog) Read(p ring.PartitionID, after uint64, _ int) (change.History, error) {
	i := slices.IndexFunc(l.batches[p], func(b change.Batch) bool { return b.Through > after })
	switch i {
	case -1:
		return change.History{Through: l.Through(p)}, nil
	case 0:
		return change.History{}, errCompacted
	}
	changes, err := change.Decode(l.batches[p][i], after)
	return change.History{Changes: changes, Through: l.batches[p][i].Through}, err
}
