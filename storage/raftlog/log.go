package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/ringkv/ringkv/internal/feature"
)

const lockName = "LOCK"

// Log is an open log. All methods must be called from one goroutine at a time.
type Log struct {
	fs      FS
	dir     string
	options Options
	lock    io.Closer
	witness witness

	id       uint64
	format   uint32     // of the next segment
	segments []*segment // oldest first, numbered without gaps; records are written to the last
	index    *index
	recent   recentWrites
	seq      uint64 // sequence number of the last record
	durable  uint64 // sequence number of the last synced record
	voted    bool   // a term or a vote has changed since the witness was last synced for one
	ownBatch Batch  // for records that the log itself writes
	mover    mover
	stats    Stats
	err      error // returned by all methods from now on
}

// Open recovers the log in dir, or creates it. Errors: *CorruptError, disk.ErrLocked, ErrNoLog, ErrVersion, and errors of
// the file system.
func Open(fs FS, dir string, opt Options) (*Log, error) {
	opt.SegmentBytes = cmp.Or(opt.SegmentBytes, defaultSegmentBytes)
	if err := opt.validate(); err != nil {
		return nil, err
	}
	if err := fs.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("open raft log: %w", err)
	}
	lock, err := fs.Lock(filepath.Join(dir, lockName))
	if err != nil {
		return nil, fmt.Errorf("open raft log: %w", err)
	}
	l := &Log{fs: fs, dir: dir, options: opt, lock: lock, format: firstFormat, index: newIndex()}
	l.recent.buf = make([]byte, min(recentBytes, opt.SegmentBytes))
	if err := l.recoverAndSeal(); err != nil {
		return nil, errors.Join(fmt.Errorf("open raft log: %w", err), l.release())
	}
	return l, nil
}

// recoverAndSeal recovers the log and writes an empty record. Once that is durable, everything before it counts as synced, and
// damage there is not taken for a torn write.
func (l *Log) recoverAndSeal() error {
	if err := l.witness.load(l.fs, l.dir); err != nil {
		return err
	}
	if err := l.recover(); err != nil {
		return err
	}
	if err := l.writeEmptyRecord(); err != nil {
		return err
	}
	return l.witness.start(l.fs, l.id, l.durable, l.options.WitnessDelay)
}

// Durable returns the sequence number of the last synced record. It never decreases, also over restarts.
func (l *Log) Durable() uint64 { return l.durable }

// Level returns the feature level of the log. Builds below that level may not understand its entries.
func (l *Log) Level() feature.Level { return feature.Level(l.format - firstFormat) }

// Raise raises the feature level of the log. Afterwards builds below that level refuse to open it. Raise does nothing if the
// log already has the level. Every error is final.
func (l *Log) Raise(level feature.Level) error {
	if l.err != nil {
		return l.err
	}
	if level <= l.Level() {
		return nil
	}
	l.format = firstFormat + uint32(level)
	return l.fail(l.rotate())
}

func (l *Log) writeEmptyRecord() error {
	l.ownBatch.Clear()
	return l.writeRecord(&l.ownBatch, true)
}

// Write appends the batch as one record. After a crash the batch is in the log completely or not at all. With sync, Write
// returns after all records so far are durable, also if the batch is empty. Every error is final, ErrInvalidBatch as well: all
// methods fail from then on, and only Open finds out what the disk holds.
func (l *Log) Write(b *Batch, sync bool) error {
	if l.err != nil {
		return l.err
	}
	var err error
	if !b.Empty() {
		err = l.writeRecord(b, sync)
	} else if sync {
		err = l.sync()
	}
	return l.fail(err)
}

// fail makes an error final. It drops the index, which may have operations that never reach the disk.
func (l *Log) fail(err error) error {
	if err == nil {
		return nil
	}
	l.err = fmt.Errorf("%w: %w", ErrFailed, err)
	l.index = newIndex()
	return fmt.Errorf("write raft log: %w", err)
}

// writeRecord writes b as a record, in a new segment if the active one is full.
func (l *Log) writeRecord(b *Batch, sync bool) error {
	b.reserveHeader()
	size := (int64(len(b.buf))/align + 1) * align
	if size > maxRecordBytes {
		return invalid("a record of %d bytes, over the limit of %d", size, maxRecordBytes)
	}
	if l.needsSegment(size) {
		if err := l.rotate(); err != nil {
			return err
		}
	}
	if err := l.applyToIndex(b); err != nil {
		return err
	}
	if err := l.appendRecord(b); err != nil {
		return err
	}
	if sync {
		return l.sync()
	}
	return nil
}

// needsSegment reports whether a record of size bytes needs a new segment. A record that is too large for any segment is
// written to one that has only its checkpoint.
func (l *Log) needsSegment(size int64) bool {
	s := l.active()
	return s.end+size > l.options.SegmentBytes && l.seq > s.info.firstSeq
}

// applyToIndex applies the batch to the index, with the locations where it will be written. It also adds the terms of
// compactions to the batch, since recovery may not know them.
func (l *Log) applyToIndex(b *Batch) error {
	s := l.active()
	for i := range b.ops {
		o := &b.ops[i]
		if o.kind == kindCompact {
			l.fillTerm(b, o)
		}
		if o.kind == kindHardState {
			old, state := &l.index.group(o.group).state, &b.checkpoints[o.checkpoint].state
			l.voted = l.voted || state.Term != old.Term || state.Vote != old.Vote
		}
		if err := l.index.apply(o, b.checkpoints, s.info.number, s.end); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) fillTerm(b *Batch, o *op) {
	g := l.index.group(o.group)
	if o.index >= g.compactedIndex && o.index <= g.last() {
		o.term = g.term(o.index)
		le.PutUint64(b.buf[o.off+16:], o.term)
	}
}

// appendRecord writes b at the end of the active segment.
func (l *Log) appendRecord(b *Batch) error {
	s, length := l.active(), len(b.buf)
	rec := finishRecord(b.buf, s.seed, l.seq+1, l.durable)
	b.buf = rec[:length]
	l.recent.put(s.info.number, s.end, rec)
	if err := s.write(rec, l.options.SegmentBytes); err != nil {
		return fmt.Errorf("write %s: %w", s.path, err)
	}
	l.seq++
	l.stats.Records++
	return nil
}

// sync syncs the records, and then writes the witness. It waits for the fsync of the witness only after a vote.
func (l *Log) sync() error {
	if l.durable == l.seq {
		return nil
	}
	start := time.Now()
	if err := l.active().file.Sync(); err != nil {
		return fmt.Errorf("sync %s: %w", l.active().path, err)
	}
	l.durable = l.seq
	l.stats.Syncs++
	if l.options.OnSync != nil {
		l.options.OnSync(time.Since(start))
	}
	if err := l.witness.write(l.durable); err != nil || !l.voted {
		return err
	}
	l.voted = false
	return l.witness.sync()
}

// rotate starts a new segment in three steps:
//
//  1. Sync the old segment, so that only the last segment can end with a torn write.
//  2. Create the new segment and sync it with its checkpoint. Recovery may delete it if it is torn, since it has nothing else.
//  3. Write to the old segment that there is a next one, so that recovery notices if the last segment is lost.
func (l *Log) rotate() error {
	if err := l.sync(); err != nil {
		return err
	}
	old := l.active()
	if err := l.addSegment(old.info.number+1, l.segments[0].info.number); err != nil {
		return err
	}
	return old.close(l.active().info)
}

// addSegment creates a segment and writes its checkpoint: all groups and the oldest segment that is needed.
func (l *Log) addSegment(number, oldest uint32) error {
	info := segmentInfo{version: l.format, number: number, logID: l.id, firstSeq: l.seq + 1}
	s, err := createSegment(l.fs, l.dir, info, l.options.SegmentBytes)
	if err != nil {
		return err
	}
	l.segments = append(l.segments, s)
	var b Batch
	b.trim(oldest)
	for _, g := range l.index.sorted() {
		b.checkpoint(g.id, g.checkpoint())
	}
	if err := l.appendRecord(&b); err != nil {
		return err
	}
	return l.sync()
}

func (l *Log) active() *segment { return l.segments[len(l.segments)-1] }

// segment returns the segment with a number, or nil if there is none.
func (l *Log) segment(number uint32) *segment {
	i := int64(number) - int64(l.segments[0].info.number)
	if i < 0 || i >= int64(len(l.segments)) {
		return nil
	}
	return l.segments[i]
}

// Stats returns the current counters.
func (l *Log) Stats() Stats {
	s := l.stats
	s.Segments, s.LiveBytes, s.Entries = len(l.segments), l.index.bytes, l.index.entries
	for _, seg := range l.segments {
		s.DiskBytes += seg.size
	}
	return s
}

// Close syncs the log and its witness, closes its files and unlocks the directory. After a failure it writes nothing. A second Close returns
// ErrClosed.
func (l *Log) Close() error {
	if errors.Is(l.err, ErrClosed) {
		return ErrClosed
	}
	var err error
	if l.err == nil {
		err = l.writeEmptyRecord()
		if err == nil {
			err = l.witness.sync()
		}
	}
	l.err = ErrClosed
	l.index = newIndex()
	return errors.Join(err, l.release())
}

// release closes all files and unlocks the directory.
func (l *Log) release() error {
	err := l.witness.close()
	for _, s := range l.segments {
		err = errors.Join(err, s.file.Close())
	}
	l.segments = nil
	return errors.Join(err, l.lock.Close())
}
