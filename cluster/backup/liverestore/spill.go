package liverestore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

// ErrTempFile is returned when the entries of journals cannot be written to a temporary file, or read from it.
var ErrTempFile = errors.New("the temporary file for sorting journals")

// spillBytes is how many bytes a spill keeps in memory. A small restore therefore needs no file.
const spillBytes = 1 << 20

// spill is a sequence of records that moves to a temporary file when it grows. After flush, it may be read concurrently.
type spill struct {
	cfg     *Config
	buffer  []byte   // what follows the file
	file    *os.File // nil while all records fit the buffer
	written int64    // to the file
	hasName bool     // the system cannot delete an open file
}

func (s *spill) size() int64 { return s.written + int64(len(s.buffer)) }

func (s *spill) append(r *record) error {
	s.buffer = appendRecord(s.buffer, r)
	if len(s.buffer) < spillBytes {
		return nil
	}
	return s.write()
}

// flush makes all records readable.
func (s *spill) flush() error {
	if s.file == nil {
		return nil
	}
	return s.write()
}

func (s *spill) write() (err error) {
	if s.cfg.CheckSpace != nil {
		if err := s.cfg.CheckSpace(); err != nil {
			return err
		}
	}
	if s.file == nil {
		if s.file, err = os.CreateTemp(s.cfg.TempDir, "import-*"); err != nil {
			return fmt.Errorf("%w: %w", ErrTempFile, err)
		}
		s.hasName = os.Remove(s.file.Name()) != nil // a killed process then leaves no data behind
	}
	if _, err := s.file.Write(s.buffer); err != nil {
		return fmt.Errorf("%w: %w", ErrTempFile, err)
	}
	s.written += int64(len(s.buffer))
	s.buffer = s.buffer[:0]
	return nil
}

// items yields the items of all records.
func (s *spill) items(yield func(Item, error) bool) {
	if err := s.flush(); err != nil {
		yield(Item{}, err)
		return
	}
	for rec, err := range eachRecord(s.section(0)) {
		if !yield(rec.Item, err) {
			return
		}
	}
}

// ReadAt implements io.ReaderAt.
func (s *spill) ReadAt(p []byte, offset int64) (int, error) {
	if s.file == nil {
		return bytes.NewReader(s.buffer).ReadAt(p, offset)
	}
	return s.file.ReadAt(p, offset)
}

// section returns the records from an offset to the present end.
func (s *spill) section(from int64) *io.SectionReader {
	return io.NewSectionReader(s, from, s.size()-from)
}

func (s *spill) close() {
	if s.file == nil {
		return
	}
	_ = s.file.Close() // its content is of no further use
	if s.hasName {
		_ = os.Remove(s.file.Name())
	}
}
