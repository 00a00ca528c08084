package changelog

import (
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/disk"
	"github.com/ringkv/ringkv/storage/jobs"
)

// Write writes changes that are about to be committed. Readers see them after Publish. Write copies the changes' data. If the disk
// refuses them, they are lost, and a warning is logged.
func (l *Log) Write(changes []change.Batch) {
	first := len(l.staged)
	if err := l.stage(changes); err != nil {
		l.markLost(l.staged[first:], err)
	}
}

// stage writes changes, and adds them to l.staged, also after an error.
func (l *Log) stage(changes []change.Batch) error {
	l.buf = l.buf[:0]
	first := len(l.staged)
	for i := range changes {
		c := &changes[i]
		s := stagedRecord{changes: change.Batch{Partition: c.Partition, From: c.From, Through: c.Through}}
		off := len(l.buf)
		l.buf = appendRecord(l.buf, c)
		if len(c.Data) > 0 {
			s.ref = recordRef{through: c.Through, off: uint32(off), size: uint32(len(l.buf) - off)}
		}
		l.staged = append(l.staged, s)
	}
	err := l.append(l.staged[first:])
	if cap(l.buf) > maxKeptBuffer {
		l.buf = nil
	}
	return err
}

// maxKeptBuffer is the largest buffer that is kept for the next write.
const maxKeptBuffer = 1 << 20

// writeBackBytes is how much of the log the disk is asked to write at a time. Linux would collect all of it for 30 s and then write it at
// once, and the fsyncs of the raft log would wait for that.
const writeBackBytes = 2 << 20

// append writes the buffer to the active segment, and completes the locations of the staged records in it.
func (l *Log) append(records []stagedRecord) error {
	if l.active == nil || l.active.size >= l.opts.SegmentBytes {
		if err := l.rotate(); err != nil {
			return err
		}
	}
	s := l.active
	if _, err := s.file.WriteAt(l.buf, s.size); err != nil {
		l.undoWrite(s)
		return err
	}
	for i := range records {
		if r := &records[i].ref; r.size > 0 {
			r.seg = s
			r.off += uint32(s.size)
		}
	}
	before := s.size
	if s.size += int64(len(l.buf)); s.size/writeBackBytes > before/writeBackBytes {
		disk.StartWrite(s.file)
	}
	if l.failing {
		l.failing = false
		l.opts.Jobs.Report(jobs.ChangeLog, nil)
	}
	l.mu.Lock()
	l.bytes += int64(len(l.buf))
	l.traffic += int64(len(l.buf))
	l.mu.Unlock()
	return nil
}

// rotate starts a new segment.
func (l *Log) rotate() error {
	s, err := createSegment(l.dir, l.next)
	if err != nil {
		return err
	}
	l.next++
	l.active = s
	l.mu.Lock()
	defer l.mu.Unlock()
	l.segments = append(l.segments, s)
	l.dropOldSegments()
	routine.Signal(l.filled)
	return nil
}

// maxSegments bounds the number of files, as every start of a node begins a new one.
const maxSegments = 64

// dropOldSegments removes the oldest segments, but never the last, until the log is within its limits.
func (l *Log) dropOldSegments() {
	for len(l.segments) > 1 && (l.bytes > l.opts.MaxBytes-l.opts.SegmentBytes || len(l.segments) > maxSegments) {
		l.dropOldest()
	}
}

func (l *Log) dropOldest() {
	s := l.segments[0]
	l.segments = l.segments[1:]
	l.bytes -= s.size
	for _, p := range l.partitions {
		p.dropSegment(s)
	}
	if err := s.remove(); err != nil {
		l.opts.Logger.Warn("old change log file could not be removed", "path", s.path, "err", err)
		l.unremoved = append(l.unremoved, s.path)
	}
}

// removeAgain tries to remove the files that dropOldest has left, and returns an error of one that stays.
func (l *Log) removeAgain() (failed error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unremoved = slices.DeleteFunc(l.unremoved, func(path string) bool {
		err := os.Remove(path)
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			return true
		}
		failed = err
		return false
	})
	return failed
}

// idleFraction is the part of Options.MaxBytes that an idle log writes and reads at most between two calls of Shrink: 1 MiB by default.
const idleFraction = 128

// Shrink removes the oldest files while the log has more than maxBytes, if it has been idle since the call before. A busy log keeps its
// size, which covers little time anyway. So does a log in which a watcher catches up. Shrink also repeats removals that have failed.
func (l *Log) Shrink(maxBytes int64) {
	l.opts.Jobs.Report(jobs.Trimming, errors.Join(l.removeAgain(), l.names.removeAgain()))
	l.mu.Lock()
	defer l.mu.Unlock()
	idle := !l.closed && l.traffic <= l.opts.MaxBytes/idleFraction
	l.traffic = 0
	for idle && len(l.segments) > 1 && l.bytes > maxBytes {
		l.dropOldest()
	}
}

// undoWrite cuts off what a failed write may have left at the end of the active segment. If that fails as well, the next write
// starts a new segment. A new segment after every failed write would push the old ones out while the disk is full.
func (l *Log) undoWrite(s *segment) {
	if s.file.Truncate(s.size) == nil {
		return
	}
	l.active = nil
	if s.size == 0 {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.dropEmpty(s)
	}
}

// markLost marks records that could not be written. It logs only the first of several failures in a row.
func (l *Log) markLost(records []stagedRecord, err error) {
	if !l.failing {
		l.opts.Logger.Warn("change log could not be written: watchers cannot read these changes from this node", "err", err)
	}
	l.failing = true
	l.opts.Jobs.Report(jobs.ChangeLog, err)
	for i := range records {
		records[i].lost = true
	}
}

// Publish makes the written changes visible to readers and notifies the listeners.
func (l *Log) Publish() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.staged {
		s := &l.staged[i]
		p := l.partition(s.changes.Partition)
		p.hasReplica = true
		if s.lost {
			p.reset(s.changes.Through)
			continue
		}
		p.add(s.changes.From, s.changes.Through, s.ref)
	}
	clear(l.staged)
	l.staged = l.staged[:0]
	for li := range l.listeners {
		routine.Signal(li.C)
	}
}
