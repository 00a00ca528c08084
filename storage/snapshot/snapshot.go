// Package snapshot writes a partition's contents as one stream, verifies such a stream, installs it in place of a partition, and
// deletes partitions.
package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Write writes a snapshot of a partition as r sees it: its Meta and all buckets except BucketMeta. It returns ErrCorrupt if the
// data contradicts the Meta; the incomplete snapshot then fails Verify.
func Write(r engine.Reader, id ring.PartitionID, w io.Writer) error {
	meta, err := layout.ReadMeta(r, id)
	if err != nil {
		return fmt.Errorf("snapshot partition %d: %w", id, err)
	}
	s := writer{f: frameWriter{w: w}}
	if err := s.write(r, id, &meta); err != nil {
		return fmt.Errorf("snapshot partition %d: %w", id, err)
	}
	return nil
}

type writer struct {
	f              frameWriter
	open           bool // a frame of records is being filled
	records, bytes uint64
	tally          layout.Tally
}

func (s *writer) write(r engine.Reader, id ring.PartitionID, meta *layout.Meta) error {
	if err := s.header(id, meta); err != nil {
		return err
	}
	start, end := layout.StateRange(id)
	if err := r.Scan(start, end, false, s.record); err != nil {
		return err
	}
	if err := s.closeRecords(); err != nil {
		return err
	}
	if err := s.tally.Check(meta); err != nil { // all records are written, for those who want to see what is wrong
		return err
	}
	s.f.begin(frameEnd)
	s.f.buf = binary.AppendUvarint(s.f.buf, s.records)
	s.f.buf = binary.AppendUvarint(s.f.buf, s.bytes)
	return s.f.end()
}

func (s *writer) header(id ring.PartitionID, meta *layout.Meta) error {
	if _, err := io.WriteString(s.f.w, magic); err != nil {
		return err
	}
	s.f.begin(frameHeader)
	s.f.buf = binary.AppendUvarint(s.f.buf, uint64(id))
	s.f.buf = layout.AppendMeta(s.f.buf, meta)
	return s.f.end()
}

func (s *writer) record(k, v []byte) (bool, error) {
	if err := s.tally.Add(k, v); err != nil {
		return false, err
	}
	if !s.open {
		s.f.begin(frameRecords)
		s.open = true
	}
	s.f.buf = codec.AppendBytes(append(s.f.buf, k[layout.PrefixBytes-1]), k[layout.PrefixBytes:])
	s.f.buf = codec.AppendBytes(s.f.buf, v)
	s.records++
	s.bytes += uint64(len(k) - layout.PrefixBytes + len(v))
	if len(s.f.buf) >= frameFill {
		return true, s.closeRecords()
	}
	return true, nil
}

func (s *writer) closeRecords() error {
	if !s.open {
		return nil
	}
	s.open = false
	return s.f.end()
}

// Verify reads a whole snapshot and returns its Meta. It returns ErrCorrupt if the snapshot is incomplete, damaged or followed
// by other data, or if its data contradicts its Meta.
func Verify(r io.Reader) (layout.Meta, error) {
	s, err := open(r)
	if err != nil {
		return layout.Meta{}, err
	}
	for {
		_, more, err := s.next()
		switch {
		case err != nil:
			return layout.Meta{}, err
		case !more:
			return s.meta, nil
		}
	}
}

// ReadMeta returns the Meta at the start of a snapshot. It returns ErrCorrupt if that part is incomplete or damaged.
func ReadMeta(r io.Reader) (layout.Meta, error) {
	s, err := open(r)
	if err != nil {
		return layout.Meta{}, err
	}
	return s.meta, nil
}

// reader returns the records of a snapshot one by one.
type reader struct {
	f              frameReader
	id             ring.PartitionID
	meta           layout.Meta
	records, bytes uint64
	rest           codec.Decoder // of the current frame
	tally          layout.Tally
	key            []byte
}

// kv is a record with its engine key, valid until the next one is read.
type kv struct{ key, value []byte }

func open(r io.Reader) (*reader, error) {
	s := &reader{f: frameReader{r: r}}
	if err := s.f.magic(); err != nil {
		return nil, err
	}
	kind, d, err := s.f.next()
	if err != nil {
		return nil, err
	}
	id := d.Uvarint()
	if kind != frameHeader || d.Err != nil || id > uint64(ring.MetaPartition) {
		return nil, engine.Corruptf("snapshot: header")
	}
	s.id = ring.PartitionID(id)
	s.meta, err = layout.DecodeMeta(d.Rest)
	return s, err
}

// next returns false after the last record, when the whole snapshot has passed all checks.
func (s *reader) next() (kv, bool, error) {
	for len(s.rest.Rest) == 0 {
		kind, d, err := s.f.next()
		switch {
		case err != nil:
			return kv{}, false, err
		case kind == frameEnd:
			return kv{}, false, s.end(d)
		case kind != frameRecords:
			return kv{}, false, engine.Corruptf("snapshot: frame of kind %d among records", kind)
		}
		s.rest = d
	}
	bucket := layout.Bucket(s.rest.Byte())
	s.key = append(layout.AppendPrefix(s.key[:0], s.id, bucket), s.rest.Bytes()...)
	c := kv{key: s.key, value: s.rest.Bytes()}
	if s.rest.Err != nil || bucket == layout.BucketMeta {
		return kv{}, false, engine.Corruptf("snapshot: record %d", s.records)
	}
	s.records++
	s.bytes += uint64(len(c.key) - layout.PrefixBytes + len(c.value))
	return c, true, s.tally.Add(c.key, c.value)
}

func (s *reader) end(d codec.Decoder) error {
	records, bytes := d.Uvarint(), d.Uvarint()
	if d.Finish() != nil || records != s.records || bytes != s.bytes {
		return engine.Corruptf("snapshot: %d records of %d bytes, its end says %d of %d", s.records, s.bytes, records, bytes)
	}
	if n, err := s.f.r.Read(make([]byte, 1)); n != 0 || !errors.Is(err, io.EOF) {
		return engine.Corruptf("snapshot: goes on after its end")
	}
	return s.tally.Check(&s.meta)
}
