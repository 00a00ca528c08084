package raftlog

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"path/filepath"
)

// recovery reads the segments in order and rebuilds the index.
type recovery struct {
	l           *Log
	content     []byte // of the current segment
	ops         []op
	checkpoints []checkpoint
	oldest      uint64 // the oldest segment that is needed, from the last trim
	clean       bool   // the segment before the last has only zeros after its last record
	torn        bool   // the active segment has other bytes than zeros after its last record

	unsynced []placedRecord // the last records of the current segment: no later record says that they were synced
	nextAt   int64          // offset of the last record that names a next segment
}

type placedRecord struct {
	seq uint64
	off int64
}

// recover rebuilds the index from the segments and prepares the active one for writing.
func (l *Log) recover() error {
	numbers, err := l.list()
	if err != nil {
		return err
	}
	if len(numbers) == 0 {
		return l.create()
	}
	run := lastRun(numbers)
	r := recovery{l: l}
	for i, n := range run {
		if err := r.readSegment(n, len(run)-1-i); err != nil {
			return err
		}
	}
	if len(l.segments) == 0 { // only one segment, torn while it was created
		return l.recreate(run[0])
	}
	l.format = l.active().info.version
	if err := r.finish(); err != nil {
		return err
	}
	return l.dropStale(numbers, uint32(r.oldest))
}

// list returns the numbers of the segments in the directory, ascending.
func (l *Log) list() ([]uint32, error) {
	names, err := l.fs.List(l.dir)
	if err != nil {
		return nil, err
	}
	var numbers []uint32
	for _, name := range names {
		if n, ok := parseSegmentName(name); ok {
			numbers = append(numbers, n)
		}
	}
	return numbers, nil
}

// lastRun returns the numbers after the last gap. Segments before a gap were deleted and restored by a crash, which finish checks.
func lastRun(numbers []uint32) []uint32 {
	i := len(numbers) - 1
	for i > 0 && numbers[i-1] == numbers[i]-1 {
		i--
	}
	return numbers[i:]
}

func (l *Log) create() error {
	if l.options.MustExist || l.options.MinRecord > 0 {
		return ErrNoLog
	}
	if err := l.witness.remove(l.fs); err != nil {
		return err
	}
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails
	l.id = cmp.Or(l.options.ID, le.Uint64(random[:]))
	return l.addSegment(1, 1)
}

// recreate creates the log again if its first segment was torn while it was created. Nothing was acknowledged yet.
func (l *Log) recreate(number uint32) error {
	if number != 1 {
		path := filepath.Join(l.dir, segmentName(number))
		return &CorruptError{File: path, Reason: "the segments before it are missing"}
	}
	return l.create()
}

// readSegment reads a segment that is followed by a number of others. The last segment may end with a torn write, or have a
// torn header; then it is deleted.
func (r *recovery) readSegment(number uint32, after int) error {
	path := filepath.Join(r.l.dir, segmentName(number))
	file, err := r.l.fs.Open(path)
	if err != nil {
		return fmt.Errorf("open segment: %w", err)
	}
	s := openSegment(path, file)
	r.l.segments, r.unsynced = append(r.l.segments, s), nil
	if r.content, err = s.content(r.content); err != nil {
		return err
	}
	ok, err := r.readHeader(s, number, after == 0)
	if err != nil {
		return err
	}
	if !ok {
		return r.dropTornSegment(s)
	}
	if err := r.replayRecords(s); err != nil {
		return err
	}
	if after > 0 {
		return r.checkEnd(s, after)
	}
	return r.checkLastEnd(s)
}

// readHeader checks the segment's header. It returns false if the header is torn.
func (r *recovery) readHeader(s *segment, number uint32, last bool) (bool, error) {
	info, ok := parseSegmentInfo(r.content)
	if !ok {
		if last && isTornHeader(r.content) {
			return false, nil
		}
		return false, s.corrupt(0, "the segment's header is damaged")
	}
	if info.version < firstFormat || info.version > newestFormat {
		return false, fmt.Errorf("%w %d in %s: this build reads versions up to %d; start a newer build of ringkv",
			ErrVersion, info.version, s.path, newestFormat)
	}
	first := len(r.l.segments) == 1
	switch {
	case info.number != number:
		return false, s.corrupt(0, "it is segment %d under the name of segment %d", info.number, number)
	case !first && info.logID != r.l.id:
		return false, s.corrupt(0, "it belongs to another log")
	case !first && info.firstSeq != r.l.seq+1:
		return false, s.corrupt(0, "it starts with record %d where record %d is due", info.firstSeq, r.l.seq+1)
	case first:
		r.l.id, r.l.seq = info.logID, info.firstSeq-1
	}
	s.setInfo(info)
	return true, nil
}

// replayRecords applies the segment's records up to the first that is not intact, and sets s.end to the end of the last intact one.
func (r *recovery) replayRecords(s *segment) error {
	for !s.hasNext {
		info, body, ok := parseRecord(r.content[s.end:], s.seed)
		if !ok {
			return nil
		}
		if info.seq != r.l.seq+1 || info.durable >= info.seq {
			return s.corrupt(s.end, "record %d is where record %d is due", info.seq, r.l.seq+1)
		}
		if err := r.replay(s, body); err != nil {
			return s.corrupt(s.end, "record %d: %v", info.seq, err)
		}
		for len(r.unsynced) > 0 && r.unsynced[0].seq <= info.durable {
			r.unsynced = r.unsynced[1:]
		}
		r.unsynced = append(r.unsynced, placedRecord{info.seq, s.end})
		s.end += int64(info.size())
		if !s.hasNext {
			r.l.seq = info.seq
		}
	}
	return nil
}

// replay applies the body of one record.
func (r *recovery) replay(s *segment, body []byte) error {
	var err error
	r.ops, r.checkpoints, err = decodeOps(body, r.ops[:0], r.checkpoints[:0])
	if err != nil {
		return err
	}
	opening := r.l.seq+1 == s.info.firstSeq
	if opening {
		return r.applyCheckpoint()
	}
	if len(r.ops) == 1 && r.ops[0].kind == kindNextSegment && r.ops[0].index == uint64(s.info.number)+1 {
		s.hasNext, r.nextAt = true, s.end
		return nil
	}
	for i := range r.ops {
		o := &r.ops[i]
		switch o.kind {
		case kindTrim:
			r.oldest = max(r.oldest, o.index)
		case kindCheckpoint, kindNextSegment:
			return errMalformedOp
		default:
			if err := r.l.index.apply(o, r.checkpoints, s.info.number, s.end); err != nil {
				return err
			}
		}
	}
	return nil
}

// applyCheckpoint applies the first record of a segment, its checkpoint. That of the first segment initializes the index. All
// others must agree with the index.
func (r *recovery) applyCheckpoint() error {
	first := len(r.l.segments) == 1
	if len(r.ops) == 0 || r.ops[0].kind != kindTrim {
		return errMalformedOp
	}
	r.oldest = max(r.oldest, r.ops[0].index)
	for _, o := range r.ops[1:] {
		if o.kind != kindCheckpoint {
			return errMalformedOp
		}
		g, c := r.l.index.group(o.group), r.checkpoints[o.checkpoint]
		if first {
			if err := g.restore(c); err != nil {
				return err
			}
		} else if g.checkpoint() != c {
			return fmt.Errorf("group %d is not as the records before say", o.group)
		}
	}
	if known := len(r.ops) - 1; known != len(r.l.index.sorted()) {
		return fmt.Errorf("it knows %d groups, the records before %d", known, len(r.l.index.sorted()))
	}
	return nil
}

// restore sets g to a checkpoint. The locations of its entries are not known yet.
func (g *group) restore(c checkpoint) error {
	if c.last < c.compactedIndex || c.last-c.compactedIndex > maxRestored {
		return errMalformedOp
	}
	g.state, g.hasState = c.state, c.hasState
	g.compactedIndex, g.compactedTerm = c.compactedIndex, c.compactedTerm
	g.locations = make([]location, c.last-c.compactedIndex)
	return nil
}

// maxRestored is the maximum number of entries of a group in a checkpoint. It bounds the memory that a damaged checkpoint can
// allocate.
const maxRestored = 1 << 26

// checkEnd checks the bytes after the last intact record of a segment that is not the last one. Only the record that names the
// next segment may be missing or torn, and only if the next segment is the last. The first sequence number of the next segment
// shows whether other records are missing.
func (r *recovery) checkEnd(s *segment, after int) error {
	opened := r.l.seq >= s.info.firstSeq
	r.clean = s.hasNext || allZero(r.content[s.end:])
	if s.hasNext || opened && after == 1 && isTornRecord(r.content, s.end, s.seed) {
		return nil
	}
	return s.corrupt(s.end, "record %d is damaged", r.l.seq+1)
}

// checkLastEnd checks the bytes after the last intact record of the last segment.
func (r *recovery) checkLastEnd(s *segment) error {
	if s.hasNext {
		return s.corrupt(s.end, "segment %d, which follows, is missing", s.info.number+1)
	}
	if err := checkTail(s, r.content, r.l.seq+1); err != nil {
		return err
	}
	r.torn = !allZero(r.content[s.end:])
	if r.l.seq < s.info.firstSeq { // its checkpoint is torn
		return r.dropTornSegment(s)
	}
	return nil
}

// checkLength checks that the log, which ends in s, has all records that the witness and the caller know as synced. It is called before
// a torn end is cut off, so that a damaged one stays as it is.
func (r *recovery) checkLength(s *segment) error {
	least := max(r.l.options.MinRecord, r.l.witness.lastRecord(r.l.id)) // the ID is 0 if no segment has a header
	if r.l.seq >= least {
		return nil
	}
	return s.corrupt(s.end, "the log ends with record %d, but it once had record %d on disk: its end was cut off, or it is an old copy",
		r.l.seq, least)
}

// dropTornSegment deletes the last segment, which was torn while it was created. The segment before it becomes active again.
// That one must be intact and must not name a next segment yet, or the deleted one was damaged instead of torn.
func (r *recovery) dropTornSegment(s *segment) error {
	rest := r.l.segments[:len(r.l.segments)-1]
	if n := len(rest); n > 0 && (rest[n-1].hasNext || !r.clean) {
		return s.corrupt(0, "its header or its first record, which were synced, are damaged")
	}
	if err := r.checkLength(s); err != nil {
		return err
	}
	r.l.segments, r.torn = rest, false
	if err := s.file.Close(); err != nil {
		return err
	}
	if err := r.l.fs.Remove(s.path); err != nil {
		return err
	}
	return r.l.fs.SyncDir(r.l.dir)
}

// finish checks that no segment is missing, cuts off the torn end and syncs. The sync is needed because the records may be only
// in the page cache, and raft relies on them from now on.
func (r *recovery) finish() error {
	front, active := r.l.segments[0], r.l.active()
	if r.oldest < uint64(front.info.number) {
		return front.corrupt(0, "segments %d to %d are missing before it", r.oldest, front.info.number-1)
	}
	if r.oldest > uint64(active.info.number) {
		return active.corrupt(0, "the segments from %d on are missing after it", r.oldest)
	}
	for _, g := range r.l.index.sorted() {
		for i, at := range g.locations {
			if uint64(at.segment) < r.oldest {
				return front.corrupt(0, "entry %d of group %d is in no segment", g.compactedIndex+1+uint64(i), g.id)
			}
		}
	}
	if err := r.checkLength(active); err != nil {
		return err
	}
	if r.torn {
		if err := active.file.Truncate(active.end); err != nil {
			return err
		}
		active.size = active.end
	}
	if err := r.writeAgain(active); err != nil {
		return err
	}
	if err := active.file.Sync(); err != nil {
		return fmt.Errorf("sync %s: %w", active.path, err)
	}
	r.l.durable = r.l.seq
	return r.closePrevious(active)
}

// writeAgain writes the records that may not be synced. If their fsync failed, Linux keeps them in the page cache and takes them
// for written, so another fsync alone would store nothing. There are none if the last segment was dropped: the one before it was
// synced first.
func (r *recovery) writeAgain(active *segment) error {
	if len(r.unsynced) == 0 {
		return nil
	}
	from := r.unsynced[0].off
	if _, err := active.file.WriteAt(r.content[from:active.end], from); err != nil {
		return fmt.Errorf("write %s: %w", active.path, err)
	}
	return nil
}

// closePrevious makes sure that the segment before the active one durably names its next segment. A crash may have prevented
// that record, and its sync may have failed. It must exist once there is another segment, so it is written in any case.
func (r *recovery) closePrevious(active *segment) error {
	if len(r.l.segments) == 1 {
		return nil
	}
	before := r.l.segments[len(r.l.segments)-2]
	if before.hasNext {
		before.end = r.nextAt
	}
	return before.close(active.info)
}

// dropStale deletes segments below oldest, which a crash has restored.
func (l *Log) dropStale(numbers []uint32, oldest uint32) error {
	for l.segments[0].info.number < oldest {
		if err := l.segments[0].file.Close(); err != nil {
			return err
		}
		l.segments = l.segments[1:]
	}
	for _, n := range numbers {
		if n >= oldest {
			return nil
		}
		if err := l.fs.Remove(filepath.Join(l.dir, segmentName(n))); err != nil {
			return err
		}
	}
	return nil
}
