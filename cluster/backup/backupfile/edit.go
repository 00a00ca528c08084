package backupfile

import (
	"bytes"
	"errors"
	"io"

	"github.com/ringkv/ringkv/storage/command"
)

// editor is the reader that EditTTLs returns. It reads one block of its source at a time, so it needs no goroutine.
type editor struct {
	source io.Reader
	edit   func(*command.RestoredItem) (stays bool)

	in       *Reader
	consumed bytes.Buffer // what in has read of source since the last block that was passed on
	keys     uint64       // that in has yielded

	out     *Writer
	zstd    *Compressor
	records []byte
	ready   bytes.Buffer // what out has written, and Read has not returned yet

	rest io.Reader // follows ready; nil until the editing has ended
}

// EditTTLs returns a copy of a backup whose header has KeepTTL, so that no node shortens its TTLs. edit is called for each key. It may
// change the TTL, and reports whether the key stays.
//
// From the first fault in the backup on, the copy has the backup's own bytes. So its reader finds the same fault, and names it.
func EditTTLs(backup io.Reader, edit func(*command.RestoredItem) (stays bool)) io.Reader {
	return &editor{source: backup, edit: edit}
}

// Read implements io.Reader.
func (e *editor) Read(p []byte) (int, error) {
	for e.ready.Len() == 0 && e.rest == nil {
		e.advance()
	}
	if e.ready.Len() > 0 {
		return e.ready.Read(p)
	}
	return e.rest.Read(p)
}

// advance passes one block on, or ends the editing.
func (e *editor) advance() {
	step := e.copyBlock
	if e.out == nil {
		step = e.copyHeader
	}
	e.consumed.Reset()
	switch err := step(); {
	case err == nil:
		return
	case errors.Is(err, io.EOF):
		e.rest = bytes.NewReader(nil)
	default:
		e.rest = io.MultiReader(&e.consumed, e.source)
	}
	if e.in != nil {
		e.in.Close()
	}
}

func (e *editor) copyHeader() (err error) {
	if e.in, err = NewReader(io.TeeReader(e.source, &e.consumed)); err != nil {
		return err
	}
	if e.zstd, err = NewCompressor(); err != nil {
		return err
	}
	h := e.in.Header
	h.KeepTTL = true
	e.out, err = NewWriter(&e.ready, h)
	return err
}

// copyBlock returns io.EOF after the manifest. It passes an empty block on too, because a node ends a restore that sends nothing.
func (e *editor) copyBlock() error {
	records, err := e.in.Next()
	if errors.Is(err, io.EOF) {
		return e.copyManifest()
	}
	if err != nil {
		return err
	}
	block := Records{Compressed: e.in.buf}
	e.records = e.records[:0]
	if err := command.VisitRestored(records, func(r *command.RestoredRecord) error { return e.add(&block, r) }); err != nil {
		return err
	}
	if !bytes.Equal(e.records, records) {
		block.Compressed = e.zstd.Compress(e.records)
	}
	return e.out.Write(&block)
}

func (e *editor) add(block *Records, r *command.RestoredRecord) error {
	if r.Item == nil {
		e.records = append(e.records, r.Encoded...)
		block.Responses++
		return nil
	}
	e.keys++
	if e.edit(r.Item) {
		e.records = command.AppendRestoredItem(e.records, r.Item)
		block.Keys++
		block.Bytes += uint64(len(r.Item.Key) + len(r.Item.Value))
	}
	return nil
}

func (e *editor) copyManifest() error {
	m := e.in.Manifest
	if m.Keys != e.keys {
		return ErrDamaged
	}
	if err := e.out.Close(m.HighestVersion, m.Tokens); err != nil {
		return err
	}
	return io.EOF
}
