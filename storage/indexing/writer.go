package indexing

import (
	"bytes"
	"errors"
	"iter"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// reverse is the reverse record of a key: the stems of its entries in all indexes, each with its length before it. With it, a write finds
// the entries to delete without the old value. That value may be large or damaged, and a purge must not read it.
type reverse []byte

// decodeReverse checks a stored reverse record.
func decodeReverse(value []byte) (reverse, error) {
	for d := codec.NewDecoder(value); len(d.Rest) > 0; {
		if len(d.Bytes()) <= idBytes {
			return nil, damaged("a reverse record does not decode")
		}
	}
	return value, nil
}

func (r reverse) stems() iter.Seq[stem] {
	return func(yield func(stem) bool) {
		for d := codec.NewDecoder(r); len(d.Rest) > 0; {
			if !yield(d.Bytes()) {
				return
			}
		}
	}
}

func (r reverse) has(wanted stem) bool {
	for s := range r.stems() {
		if bytes.Equal(s, wanted) {
			return true
		}
	}
	return false
}

// deriver computes the reverse records that items imply. It reuses its memory.
type deriver struct {
	indexes  []*fieldindex.Index
	encoder  fieldindex.Encoder
	covering []*fieldindex.Index
	stem     stem
	reverse  reverse
}

// derive returns the reverse record for the stored item of a key, or for none if encoded is nil. The result is valid until the next call.
// It reads the chunks of a long value from r, and also returns their size.
func (d *deriver) derive(r engine.Reader, p ring.PartitionID, key, encoded []byte) (_ reverse, chunkBytes int, err error) {
	d.covering, d.reverse = d.covering[:0], d.reverse[:0]
	for _, x := range d.indexes {
		if x.Covers(key) {
			d.covering = append(d.covering, x)
		}
	}
	if encoded == nil || len(d.covering) == 0 {
		return nil, 0, nil
	}
	item, err := layout.DecodeItem(encoded)
	value := item.Inline
	if err == nil && item.Chunked {
		value, err = item.Value(r, p, key)
		chunkBytes = len(value)
	}
	if err != nil {
		return nil, 0, err
	}
	d.encoder.Encode(d.covering, value, string(item.ContentType), func(x *fieldindex.Index, fields []byte, misfit bool) {
		d.stem = append(appendID(d.stem[:0], x.ID), fields...)
		d.reverse = codec.AppendBytes(d.reverse, d.stem)
		if misfit {
			d.stem = fieldindex.AppendMisfitTag(d.stem[:idBytes])
			d.reverse = codec.AppendBytes(d.reverse, d.stem)
		}
	})
	return d.reverse, chunkBytes, nil
}

// writer is the only code that writes entries, reverse records and tallies, so these always agree. It works on one partition at a time,
// from begin to end. It reuses its memory.
type writer struct {
	deriver
	batch     engine.Batch
	partition ring.PartitionID
	tally     tally
	changed   bool // tally has been read, and differs from the stored one

	key, value []byte
}

func (w *writer) begin(b engine.Batch, p ring.PartitionID) {
	w.batch, w.partition, w.changed = b, p, false
}

// end writes the tally.
func (w *writer) end() error {
	if !w.changed {
		return nil
	}
	w.key, w.value = appendTallyKey(w.key[:0], w.partition), w.tally.append(w.value[:0])
	return setOrDelete(w.batch, w.key, w.value)
}

// reconcile gives a key the entries that its stored item implies, or none if encoded is nil. stored is its present reverse record, and may
// be empty. It returns the size of the chunks that it has read. An engine.ErrCorrupt concerns the item, and has changed nothing.
func (w *writer) reconcile(key, encoded, stored []byte) (chunkBytes int, err error) {
	wanted, chunkBytes, err := w.derive(w.batch, w.partition, key, encoded)
	if err != nil {
		return chunkBytes, err
	}
	return chunkBytes, w.replace(key, stored, wanted)
}

// reconcileKey is reconcile for a key whose item and reverse record are not read yet. It returns the size of all that it has read.
func (w *writer) reconcileKey(key []byte) (readBytes int, err error) {
	w.key = appendReverseKey(w.key[:0], w.partition, key)
	stored, err := get(w.batch, w.key, "a reverse record")
	if err != nil {
		return 0, err
	}
	w.key = layout.AppendItemKey(w.key[:0], w.partition, key)
	item, err := w.batch.Get(w.key)
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		return 0, err
	}
	chunkBytes, err := w.reconcile(key, item, stored)
	return len(stored) + len(item) + chunkBytes, err
}

// prune deletes the entries that a key has in dropped indexes. stored is its present reverse record.
func (w *writer) prune(key, stored []byte) error {
	old, err := decodeReverse(stored)
	if err != nil {
		return err
	}
	w.reverse = w.reverse[:0]
	for s := range old.stems() {
		if slices.ContainsFunc(w.indexes, func(x *fieldindex.Index) bool { return x.ID == s.id() }) {
			w.reverse = codec.AppendBytes(w.reverse, s)
		}
	}
	return w.replace(key, stored, w.reverse)
}

// replace gives a key the entries of another reverse record.
func (w *writer) replace(key, stored []byte, wanted reverse) error {
	if bytes.Equal(wanted, stored) {
		return nil
	}
	old, err := decodeReverse(stored)
	if err == nil && !w.changed {
		w.changed = true
		err = w.tally.read(w.batch, w.partition)
	}
	if err == nil {
		err = w.replaceEntries(key, old, wanted)
	}
	if err != nil {
		return err
	}
	w.key = appendReverseKey(w.key[:0], w.partition, key)
	return setOrDelete(w.batch, w.key, wanted)
}

func (w *writer) replaceEntries(key []byte, old, wanted reverse) error {
	for s := range old.stems() {
		if wanted.has(s) {
			continue
		}
		w.key = appendEntryKey(w.key[:0], s, key)
		w.tally.add(s.id(), w.key, -1)
		if err := w.batch.Delete(w.key); err != nil {
			return err
		}
	}
	w.value = appendPartition(w.value[:0], w.partition)
	for s := range wanted.stems() {
		if old.has(s) {
			continue
		}
		w.key = appendEntryKey(w.key[:0], s, key)
		w.tally.add(s.id(), w.key, 1)
		if err := w.batch.Create(w.key, w.value); err != nil {
			return err
		}
	}
	return nil
}
