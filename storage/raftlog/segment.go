package raftlog

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/ringkv/ringkv/internal/codec"
)

// allocateBytes is how far a segment is filled with zeros in advance. An fsync of blocks that already exist needs no journal
// commit of the file system.
const allocateBytes = 1 << 20

// zeroBytes is the size of one write of zeros.
const zeroBytes = 64 << 10

// segment is one file of the log.
type segment struct {
	info    segmentInfo
	seed    uint32
	path    string
	file    File
	end     int64 // offset of the next record
	size    int64 // of the file, which has zeros from end on
	hasNext bool  // its last record names the next segment
}

func openSegment(path string, file File) *segment {
	return &segment{path: path, file: file, end: segmentHeaderBytes}
}

func (s *segment) setInfo(info segmentInfo) { s.info, s.seed = info, info.seed() }

// createSegment creates a segment file durably.
func createSegment(fs FS, dir string, info segmentInfo, limit int64) (*segment, error) {
	path := filepath.Join(dir, segmentName(info.number))
	file, err := fs.Create(path)
	if err != nil {
		return nil, fmt.Errorf("create segment: %w", err)
	}
	s := openSegment(path, file)
	s.setInfo(info)
	if err := s.initialize(fs, dir, limit); err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("create segment %s: %w", path, err)
	}
	return s, nil
}

func (s *segment) initialize(fs FS, dir string, limit int64) error {
	if _, err := s.file.WriteAt(s.info.encode(), 0); err != nil {
		return err
	}
	s.size = segmentHeaderBytes
	if err := s.extend(segmentHeaderBytes, limit); err != nil {
		return err
	}
	if err := s.file.Sync(); err != nil {
		return err
	}
	return fs.SyncDir(dir)
}

// write appends a record. limit is the size of a segment, which only a large record exceeds.
func (s *segment) write(rec []byte, limit int64) error {
	if _, err := s.file.WriteAt(rec, s.end); err != nil {
		return err
	}
	s.end += int64(len(rec))
	if s.end <= s.size {
		return nil
	}
	s.size = s.end
	return s.extend(s.end, limit)
}

// extend fills the file with zeros up to the next multiple of allocateBytes after from, but not beyond limit.
func (s *segment) extend(from, limit int64) error {
	target := (from/allocateBytes + 1) * allocateBytes
	if target > limit {
		target = max(limit, from)
	}
	zeros := make([]byte, min(zeroBytes, target-s.size))
	for s.size < target {
		n := min(zeroBytes, target-s.size)
		if _, err := s.file.WriteAt(zeros[:n], s.size); err != nil {
			return err
		}
		s.size += n
	}
	return nil
}

// close writes the segment's last record, which names the next segment. It has the same sequence number as the first record of
// the next segment, because it is not counted: a crash before it loses nothing.
func (s *segment) close(next segmentInfo) error {
	room := make([]byte, recordHeaderBytes, 2*recordHeaderBytes)
	rec := finishRecord(appendShortOp(room, kindNextSegment, 0, next.number), s.seed, next.firstSeq, next.firstSeq-1)
	if err := s.write(rec, 0); err != nil {
		return fmt.Errorf("close segment %s: %w", s.path, err)
	}
	if err := s.file.Sync(); err != nil {
		return fmt.Errorf("close segment %s: %w", s.path, err)
	}
	s.hasNext = true
	return nil
}

// read reads len(b) bytes at off, which must have been written.
func (s *segment) read(b []byte, off int64) error {
	n, err := s.file.ReadAt(b, off)
	if n == len(b) {
		return nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		return s.corrupt(off, "the file ends at %d, within what was written", off+int64(n))
	}
	return fmt.Errorf("read %s at %d: %w", s.path, off, err)
}

// content reads the whole file, into buf if it is large enough.
func (s *segment) content(buf []byte) ([]byte, error) {
	size, err := s.file.Size()
	if err != nil {
		return nil, fmt.Errorf("size of %s: %w", s.path, err)
	}
	s.size = size
	buf = codec.Resize(buf, int(size))
	return buf, s.read(buf, 0)
}

func (s *segment) corrupt(off int64, format string, args ...any) error {
	return &CorruptError{File: s.path, Offset: off, Reason: fmt.Sprintf(format, args...)}
}
