package changelog

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
)

// An archive needs only the names of changed keys, but for longer than values last under heavy writes. So before a file is removed, its
// keys are copied to a second Log in the directory "names". The Data of its records is a list of keys, each with a length prefix: at least
// those that the entries in (From, Through] have changed. Surplus keys do no harm, so a record is always read whole. As in the first log,
// whatever fails or is lost leaves a gap between the ranges of two records, and a gap is ErrCompacted.
//
// The newest record of a range counts, as in the first log: other entries may have replaced those under its indexes. So the files of changes
// are copied in their order, and each only once. A record of namedFiles follows, whose range is that of the file's number.
//
// The number of a file of names is the time of its creation, in seconds since 1970.
const (
	namesDir   = "names"
	namedFiles = ring.MetaPartition // it has no changes

	namesTime        = time.Hour        // for which names are kept, unless they fill their log
	namesFileTime    = 15 * time.Minute // after which a new file begins, so that old names can be removed
	namesRecordBytes = 64 << 10         // of keys with their repetitions, after which a record ends
)

// Names returns keys that include all that a partition has changed in (after, through], in any order and with repetitions. It reads as
// much as Read does. through is at most upTo, and is after if there are no later entries.
//
// Errors: ErrNoReplica, ErrCompacted.
func (l *Log) Names(p ring.PartitionID, after, upTo uint64, maxBytes int) (keys [][]byte, through uint64, err error) {
	h, err := l.Read(p, after, maxBytes)
	if errors.Is(err, ErrCompacted) && l.names.Through(p) > after {
		if keys, through, err = l.names.readNames(p, after, maxBytes); err != nil {
			return nil, 0, fmt.Errorf("names of partition %d after index %d: %w", p, after, errors.Join(ErrCompacted, err))
		}
		return keys, min(through, upTo), nil
	}
	for i := range h.Changes {
		if c := &h.Changes[i]; c.Index <= upTo {
			keys = append(keys, c.Key)
		}
	}
	return keys, min(h.Through, upTo), err
}

func (l *Log) readNames(p ring.PartitionID, after uint64, maxBytes int) (keys [][]byte, through uint64, err error) {
	records, through, err := l.find(p, after, maxBytes)
	if err != nil {
		return nil, 0, err
	}
	defer l.release(records)
	for _, r := range records {
		c, err := r.seg.read(r.off, r.size)
		if err != nil {
			return nil, 0, err
		}
		if keys, err = splitNames(keys, c.Data); err != nil || c.Partition != p {
			return nil, 0, errTorn
		}
	}
	return keys, through, nil
}

// CheckNames is Check for Names.
func (l *Log) CheckNames(p ring.PartitionID, after uint64) error {
	err := l.Check(p, after)
	if errors.Is(err, ErrCompacted) && l.names.Check(p, after) == nil && l.Check(p, l.names.Through(p)) == nil {
		return nil
	}
	return err
}

// Filled holds a token if a file was closed since the last receive. KeepNames should follow.
func (l *Log) Filled() <-chan struct{} { return l.filled }

// KeepNames copies the names from the files that the log would lose if it were cut to maxBytes, or to half its limit. It also removes old
// names. After an error the next call tries again. Writers do not wait for it.
func (l *Log) KeepNames(now time.Time, maxBytes int64) error {
	l.naming.Lock()
	defer l.naming.Unlock()
	l.names.dropWhile(func(s *segment) bool { return s.age(now) > namesTime+namesFileTime })
	for {
		s := l.nextUnnamed(now, min(maxBytes, l.opts.MaxBytes/2))
		if s == nil {
			return nil
		}
		records, err := namesIn(s)
		l.release([]recordRef{{seg: s}})
		if err == nil {
			done := change.Batch{Partition: namedFiles, From: s.number, Through: s.number + 1}
			l.separateNames(s)
			err = l.names.writeNames(now, s.number, append(l.stillNeeded(records), done))
		}
		if err != nil {
			return fmt.Errorf("keep the names of the changes in %s: %w", s.path, err)
		}
		s.named = true
	}
}

// DropNames removes all names that KeepNames has copied, to free their space.
func (l *Log) DropNames() {
	l.naming.Lock()
	defer l.naming.Unlock()
	l.names.dropWhile(func(*segment) bool { return true })
}

// age is that of a file of names. One from the future counts too, or a wrong clock could keep it for ever.
func (s *segment) age(now time.Time) time.Duration {
	return now.Sub(time.Unix(int64(s.number), 0)).Abs()
}

// dropWhile removes files of names, the oldest first.
func (l *Log) dropWhile(drop func(*segment) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.closed && len(l.segments) > 0 && drop(l.segments[0]) {
		l.dropOldest()
	}
	if len(l.segments) == 0 {
		l.active, l.next = nil, 0
	}
}

// nextUnnamed returns the oldest file beyond maxBytes whose names are to be copied, nil if there is none. The caller must release it. A log
// that is written slowly needs no names: its files last for longer than namesTime.
func (l *Log) nextUnnamed(now time.Time, maxBytes int64) (next *segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	left := l.bytes
	for _, s := range l.segments[:max(len(l.segments)-1, 0)] { // the last one may grow
		if s.closedBy.IsZero() {
			s.closedBy = now
		}
		if next == nil && !l.closed && !s.named && left > maxBytes && now.Sub(s.closedBy) < namesTime {
			next = s
			s.readers++
		}
		left -= s.size
	}
	return next
}

// namesIn returns the records of names for a closed file of changes. Damaged changes are left out with their ranges.
func namesIn(s *segment) (records []change.Batch, err error) {
	b := make([]byte, s.size)
	if _, err := s.file.ReadAt(b, 0); err != nil {
		return nil, err
	}
	open := make(map[ring.PartitionID]*change.Batch) // the last record of each partition
	var keys [][]byte
	for c, size, torn := decodeRecord(b); torn == nil; c, size, torn = decodeRecord(b) {
		b = b[size:]
		if keys, err = change.AppendKeys(keys[:0], c); err != nil {
			continue
		}
		r := open[c.Partition]
		if r != nil && (r.Through != c.From || len(r.Data) >= namesRecordBytes) {
			records, r = append(records, *r), nil
		}
		if r == nil {
			r = &change.Batch{Partition: c.Partition, From: c.From}
			open[c.Partition] = r
		}
		r.Through, r.Data = c.Through, appendNames(r.Data, keys)
	}
	for _, r := range open {
		records = append(records, *r)
	}
	for i := range records { // a hot key takes its space once
		keys, _ = splitNames(keys[:0], records[i].Data) // just encoded
		slices.SortFunc(keys, bytes.Compare)
		if unique := slices.CompactFunc(keys, bytes.Equal); len(unique) < len(keys) {
			records[i].Data = appendNames(nil, unique)
		}
	}
	return records, nil
}

func appendNames(data []byte, keys [][]byte) []byte {
	for _, key := range keys {
		data = codec.AppendBytes(data, key)
	}
	return data
}

// splitNames appends the keys in the Data of a record to dst.
func splitNames(dst [][]byte, data []byte) ([][]byte, error) {
	d := codec.NewDecoder(data)
	for len(d.Rest) > 0 {
		dst = append(dst, d.Bytes())
	}
	return dst, d.Err
}

// stillNeeded cuts the ranges of records to what the log vouches for: a file also has changes that were never published, and those from
// before a partition's state was replaced.
func (l *Log) stillNeeded(records []change.Batch) (needed []change.Batch) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, r := range records {
		p := l.partitions[r.Partition]
		if p == nil {
			continue
		}
		r.From, r.Through = max(r.From, p.compacted), min(r.Through, p.through)
		if r.From < r.Through {
			needed = append(needed, r)
		}
	}
	return needed
}

// writeNames writes and publishes the records of names from the file with the number source. After an error the log is as before.
func (l *Log) writeNames(now time.Time, source uint64, records []change.Batch) error {
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return err
	}
	if l.active != nil && l.active.age(now) > namesFileTime {
		l.active = nil
	}
	l.next = max(l.next, uint64(max(now.Unix(), 0)))
	was := l.active
	err := l.stage(records)
	if l.active != nil && l.active != was {
		l.active.source = source
	}
	if err != nil {
		l.staged = nil
		return err
	}
	l.Publish()
	return nil
}
