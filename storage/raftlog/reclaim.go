package raftlog

import "fmt"

// mover is the progress of moving live entries to the end of the log. A pass ends at the segment that was active when it
// started. The next pass starts only after the log has grown, so that the records of one pass do not cause another.
type mover struct {
	cursor int64  // offset in the oldest segment up to which entries were moved
	end    uint32 // the pass ends before this segment
	next   uint32 // the next pass starts when this segment exists
	// retired is the segment that StartSegment has started last. The live entries of all older ones are moved, whatever that costs.
	retired uint32
}

// minSegments is the number of segments up to which Reclaim does not move entries, unless the log is nearly dead.
const minSegments = 4

// A log is nearly dead if it is so many times larger than its live entries. Moving them then costs little, and must not wait for the log
// to grow: it may never.
const nearlyDead = 4

// Reclaim frees disk space in a bounded step. It deletes the oldest segments if they have no live entries. Otherwise, if the
// log has over four segments and more than half of it is dead, or if three quarters are dead, it reads about maxBytes of the
// oldest segment and copies the live entries to the end. So a group that is not compacted does not keep old segments. Reclaim
// reports whether another call can free more. Every error is final.
func (l *Log) Reclaim(maxBytes int) (more bool, err error) {
	if l.err != nil {
		return false, l.err
	}
	if err := l.witness.err(); err != nil {
		return false, l.fail(err)
	}
	freed, err := l.trim()
	if err != nil {
		return false, l.fail(err)
	}
	if freed || !l.shouldMove() {
		return freed && l.shouldMove(), nil
	}
	if err := l.moveLive(int64(maxBytes)); err != nil {
		return false, l.fail(err)
	}
	return true, nil
}

// StartSegment starts a new segment, and has Reclaim delete all earlier ones. Once Retiring is false, no file has an entry that was
// compacted or replaced before the call, even after a power cut. Open forgets the request. Every error is final.
func (l *Log) StartSegment() error {
	if l.err != nil {
		return l.err
	}
	if err := l.rotate(); err != nil {
		return l.fail(err)
	}
	l.mover.retired = l.active().info.number
	return nil
}

// Retiring reports whether Reclaim has yet to delete a segment from before the last StartSegment. It is true after a failure.
func (l *Log) Retiring() bool { return l.err != nil || l.segments[0].info.number < l.mover.retired }

// shouldMove reports whether to move the live entries of the oldest segment. Unless that is retired, a whole pass must free at least as
// many bytes as it writes.
func (l *Log) shouldMove() bool {
	if l.Retiring() {
		return true
	}
	var used int64
	for _, s := range l.segments {
		used += s.end
	}
	// If checkpoints fill the segments, the log is nearly dead after every pass.
	smallCheckpoints := int64(len(l.index.groups))*checkpointOpBytes < l.options.SegmentBytes/16
	if len(l.segments) > 1 && l.index.bytes < used/nearlyDead && smallCheckpoints {
		return true
	}
	passing := l.segments[0].info.number < l.mover.end
	if len(l.segments) <= minSegments || !passing && l.active().info.number < l.mover.next {
		return false
	}
	return 2*l.index.bytes < used
}

// trim deletes the oldest segments without live entries. It first syncs a trim record, with all moves and compactions before
// it. A crash may restore the deleted files; recovery then deletes them again.
func (l *Log) trim() (bool, error) {
	n := 0
	for n < len(l.segments)-1 && l.liveEntries(l.segments[n]) == 0 {
		n++
	}
	if n == 0 {
		return false, nil
	}
	if err := l.putTrim(l.segments[n].info.number); err != nil {
		return false, err
	}
	for _, s := range l.segments[:n] {
		if err := l.remove(s); err != nil {
			return false, err
		}
	}
	retiring := l.Retiring()
	l.segments = append([]*segment(nil), l.segments[n:]...)
	l.mover.advance(l.segments[0].info.number, l.active().info.number)
	if retiring { // otherwise a power cut could bring the files back, until the next start
		return true, l.fs.SyncDir(l.dir)
	}
	return true, nil
}

// advance is called after the segments before oldest were deleted.
func (c *mover) advance(oldest, active uint32) {
	c.cursor = 0
	if c.end > 0 && oldest >= c.end {
		c.end, c.next = 0, active+minSegments
	}
}

func (l *Log) liveEntries(s *segment) int { return l.index.usage[s.info.number] }

func (l *Log) putTrim(oldest uint32) error {
	l.ownBatch.Clear()
	l.ownBatch.trim(oldest)
	return l.writeRecord(&l.ownBatch, true)
}

func (l *Log) remove(s *segment) error {
	if err := s.file.Close(); err != nil {
		return err
	}
	if err := l.fs.Remove(s.path); err != nil {
		return err
	}
	delete(l.index.usage, s.info.number)
	l.stats.Reclaimed++
	return nil
}

// moveLive reads records of the oldest segment, about limit bytes but at least one record, and writes their live entries at the
// end. It does not sync: trim does so before it deletes the segment.
func (l *Log) moveLive(limit int64) error {
	s, c := l.segments[0], &l.mover
	if c.end == 0 {
		c.end = l.active().info.number
	}
	l.ownBatch.Clear()
	c.cursor = max(c.cursor, segmentHeaderBytes)
	for stop := c.cursor + max(limit, 1); c.cursor < min(stop, s.end); {
		n, err := l.collectRecord(s)
		if err != nil {
			return err
		}
		c.cursor += n
	}
	if l.ownBatch.Empty() {
		return nil
	}
	l.stats.MovedBytes += uint64(l.ownBatch.Size())
	return l.writeRecord(&l.ownBatch, false)
}

// collectRecord adds the live entries of the record at the cursor to ownBatch, and returns the size of the record.
func (l *Log) collectRecord(s *segment) (int64, error) {
	head := make([]byte, recordHeaderBytes)
	if err := s.read(head, l.mover.cursor); err != nil {
		return 0, err
	}
	info, ok := parseRecordInfo(head, s.seed)
	if !ok || l.mover.cursor+int64(info.size()) > s.end {
		return 0, s.corrupt(l.mover.cursor, "the record's header is damaged")
	}
	rec := make([]byte, info.size())
	if err := s.read(rec, l.mover.cursor); err != nil {
		return 0, err
	}
	_, body, ok := parseRecord(rec, s.seed)
	if !ok {
		return 0, s.corrupt(l.mover.cursor, "record %d fails its checksum", info.seq)
	}
	ops, _, err := decodeOps(body, nil, nil)
	if err != nil {
		return 0, s.corrupt(l.mover.cursor, "record %d: %v", info.seq, err)
	}
	return int64(info.size()), l.collectLive(s, rec, ops)
}

func (l *Log) collectLive(s *segment, rec []byte, ops []op) error {
	for i := range ops {
		o := &ops[i]
		at := location{term: o.term, segment: s.info.number, off: uint32(l.mover.cursor) + o.off, size: o.size}
		if (o.kind != kindEntry && o.kind != kindMoved) || !l.index.isLive(o, at) {
			continue
		}
		e, ok := decodeEntry(rec[o.off:int64(o.off)+at.bytes()], o.group, o.index, at)
		if !ok {
			return fmt.Errorf("%w", s.corrupt(int64(at.off), "entry %d of group %d fails its checksum", o.index, o.group))
		}
		l.ownBatch.move(o.group, &e)
	}
	return nil
}

// isLive reports whether the entry of o is in the log, and at this location.
func (x *index) isLive(o *op, at location) bool {
	g := x.find(o.group)
	return g != nil && o.index > g.compactedIndex && o.index <= g.last() && *g.at(o.index) == at
}
