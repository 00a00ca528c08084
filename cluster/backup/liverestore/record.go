package liverestore

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"strings"
	"time"

	"github.com/ringkv/ringkv/internal/codec"
)

// ioBytes is the size of the buffer of a temporary file.
const ioBytes = 64 << 10

// record is an item as a part of a family.
type record struct {
	Item
	number int64 // as an entry; 0 if the item is the key of its family
}

func (r *record) journal() string {
	if r.number == 0 {
		return r.Key
	}
	return r.Key[:len(r.Key)-suffixBytes]
}

// compareRecords puts the records of a family together, whatever other keys lie between them.
func compareRecords(a, b *record) int {
	return cmp.Or(strings.Compare(a.journal(), b.journal()), cmp.Compare(a.number, b.number))
}

// appendRecord encodes a record behind its length.
func appendRecord(dst []byte, r *record) []byte {
	start := len(dst)
	dst = codec.AppendUvarints(binary.BigEndian.AppendUint32(dst, 0), uint64(r.number), uint64(r.TTL), r.Version)
	dst = codec.AppendBytes(codec.AppendBytes(dst, []byte(r.Key)), []byte(r.ContentType))
	dst = append(dst, r.Value...)
	binary.BigEndian.PutUint32(dst[start:], uint32(len(dst)-start-4))
	return dst
}

// recordReader decodes a section of records from its start.
type recordReader struct {
	in           *bufio.Reader
	offset, size int64
}

func newRecordReader(section *io.SectionReader) *recordReader {
	size := section.Size()
	return &recordReader{in: bufio.NewReaderSize(io.NewSectionReader(section, 0, size), int(min(size, ioBytes))), size: size}
}

func (r *recordReader) done() bool { return r.offset == r.size }

// next returns a record that the caller owns.
func (r *recordReader) next() (rec record, err error) {
	var length [4]byte
	if _, err := io.ReadFull(r.in, length[:]); err != nil {
		return rec, fmt.Errorf("%w: %w", ErrTempFile, err)
	}
	encoded := make([]byte, binary.BigEndian.Uint32(length[:]))
	if _, err := io.ReadFull(r.in, encoded); err != nil {
		return rec, fmt.Errorf("%w: %w", ErrTempFile, err)
	}
	r.offset += int64(len(length) + len(encoded))
	d := codec.NewDecoder(encoded)
	rec.number, rec.TTL, rec.Version = int64(d.Uvarint()), time.Duration(d.Uvarint()), d.Uvarint()
	rec.Key, rec.ContentType = string(d.Bytes()), string(d.Bytes())
	rec.Value = d.Rest
	if d.Err != nil {
		return rec, fmt.Errorf("%w: %w", ErrTempFile, d.Err)
	}
	return rec, nil
}

// eachRecord yields the records of a section.
func eachRecord(section *io.SectionReader) iter.Seq2[record, error] {
	return func(yield func(record, error) bool) {
		for in := newRecordReader(section); !in.done(); {
			if rec, err := in.next(); !yield(rec, err) || err != nil {
				return
			}
		}
	}
}
