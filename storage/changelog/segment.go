package changelog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/storage/change"
)

// segment is one file. The log's mutex guards readers and removed.
type segment struct {
	number  uint64
	path    string
	file    *os.File
	size    int64
	readers int
	removed bool

	// Log.naming guards these.
	closedBy time.Time // when it first saw that the file is not written any more
	named    bool      // its keys were copied
	// source, in a file of names, is the number of the first file of changes that was copied into it. It is 0 for a file that Open found.
	source uint64
}

const segmentSuffix = ".changes"

func segmentPath(dir string, number uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%016x%s", number, segmentSuffix))
}

func createSegment(dir string, number uint64) (*segment, error) {
	path := segmentPath(dir, number)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	return &segment{number: number, path: path, file: f}, nil
}

// segmentNumbers lists the segments in a directory, oldest first. It ignores other files.
func segmentNumbers(dir string) ([]uint64, error) {
	entries, err := os.ReadDir(dir) // sorted by name
	if err != nil {
		return nil, err
	}
	var numbers []uint64
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), segmentSuffix)
		if n, err := strconv.ParseUint(name, 16, 64); ok && err == nil && len(name) == 16 {
			numbers = append(numbers, n)
		}
	}
	return numbers, nil
}

// openSegment opens a segment and calls visit for its records, up to the first torn one.
func openSegment(dir string, number uint64, visit func(*segment, int64, int, *change.Batch)) (*segment, error) {
	path := segmentPath(dir, number)
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	s := &segment{number: number, path: path, file: f}
	for {
		c, size, err := decodeRecord(b[s.size:])
		if err != nil {
			return s, nil //nolint:nilerr // a crash may cut the last record
		}
		visit(s, s.size, size, &c)
		s.size += int64(size)
	}
}

func (s *segment) read(off, size uint32) (change.Batch, error) {
	b := make([]byte, size)
	if _, err := s.file.ReadAt(b, int64(off)); err != nil {
		return change.Batch{}, err
	}
	c, _, err := decodeRecord(b)
	return c, err
}

// remove deletes the file. The last reader closes it.
func (s *segment) remove() error {
	s.removed = true
	err := os.Remove(s.path)
	if s.readers == 0 {
		err = errors.Join(err, s.file.Close())
	}
	return err
}

// release ends a read.
func (s *segment) release() {
	if s.readers--; s.readers == 0 && s.removed {
		_ = s.file.Close() // nothing was written
	}
}
