package changelog

import (
	"fmt"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
)

// Read returns the changes of a partition after a raft index. It reads at most maxBytes of records, but at least one record. Values
// longer than change.MaxValueBytes are missing.
//
// Errors: ErrNoReplica, ErrCompacted.
func (l *Log) Read(p ring.PartitionID, after uint64, maxBytes int) (change.History, error) {
	records, through, err := l.find(p, after, maxBytes)
	if err != nil {
		return change.History{}, fmt.Errorf("partition %d after index %d: %w", p, after, err)
	}
	defer l.release(records)
	h := change.History{Through: through}
	for _, r := range records {
		c, err := r.seg.read(r.off, r.size)
		if err != nil {
			return change.History{}, fmt.Errorf("partition %d after index %d: %w: %w", p, after, ErrCompacted, err)
		}
		if c.Partition != p {
			return change.History{}, fmt.Errorf("partition %d after index %d: %w: found changes of partition %d",
				p, after, ErrCompacted, c.Partition)
		}
		changes, err := change.Decode(c, after)
		if err != nil {
			return change.History{}, fmt.Errorf("partition %d after index %d: %w: %w", p, after, ErrCompacted, err)
		}
		for len(changes) > 0 && changes[len(changes)-1].Index > r.through {
			changes = changes[:len(changes)-1] // written again, in the next record
		}
		h.Changes = append(h.Changes, changes...)
	}
	return h, nil
}

// find returns the records to read and the last index that they cover. Their segments stay open until release.
func (l *Log) find(p ring.PartitionID, after uint64, maxBytes int) ([]recordRef, uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	recs := l.partitions[p]
	switch {
	case recs == nil || !recs.hasReplica || l.closed:
		return nil, 0, ErrNoReplica
	case after < recs.compacted:
		return nil, 0, ErrCompacted
	case after >= recs.through:
		return nil, after, nil
	}
	first := recs.firstAfter(after)
	end, size := first, 0
	for ; end < len(recs.records) && (end == first || size < maxBytes); end++ {
		size += int(recs.records[end].size)
		recs.records[end].seg.readers++
	}
	l.traffic += int64(size)
	through := recs.through
	if end < len(recs.records) {
		through = recs.records[end-1].through
	}
	return append([]recordRef(nil), recs.records[first:end]...), through, nil
}

func (l *Log) release(records []recordRef) {
	if len(records) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range records {
		r.seg.release()
	}
}

// Check returns ErrNoReplica or ErrCompacted if the changes after a raft index are not all in the log. It reads no file.
func (l *Log) Check(p ring.PartitionID, after uint64) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	recs := l.partitions[p]
	switch {
	case recs == nil || !recs.hasReplica:
		return ErrNoReplica
	case after < recs.compacted:
		return ErrCompacted
	}
	return nil
}
