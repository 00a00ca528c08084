package badgerdb

import (
	"bytes"
	"maps"
	"slices"

	"github.com/ringkv/ringkv/storage/engine"
)

// batch implements engine.Batch. Nodes do not use it: package writeback has their batches, and calls WriteAll.
type batch struct {
	engine *Engine
	view   *view // closed when the batch has ended
	writes map[string]engine.Write
	size   int
}

// Get implements engine.Reader.
func (b *batch) Get(key []byte) ([]byte, error) {
	w, written := b.writes[string(key)]
	switch {
	case !written:
		return b.view.Get(key)
	case w.Deleted:
		return nil, engine.ErrNotFound
	}
	return w.Value, nil
}

// Scan implements engine.Reader.
func (b *batch) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	own, more := b.writesIn(start, end), true
	// visitOwn passes the first of the batch's remaining writes to fn.
	visitOwn := func() (err error) {
		w := own[0]
		if own = own[1:]; keysOnly {
			w.Value = nil
		}
		if !w.Deleted {
			more, err = fn(w.Key, w.Value)
		}
		return err
	}
	err := b.view.Scan(start, end, keysOnly, func(key, value []byte) (_ bool, err error) {
		for len(own) > 0 && bytes.Compare(own[0].Key, key) <= 0 {
			replaced := bytes.Equal(own[0].Key, key)
			if err := visitOwn(); err != nil || !more || replaced {
				return more, err
			}
		}
		more, err = fn(key, value)
		return more, err
	})
	for err == nil && more && len(own) > 0 {
		err = visitOwn()
	}
	return err
}

// writesIn returns the writes to keys in [start, end), sorted.
func (b *batch) writesIn(start, end []byte) (writes []engine.Write) {
	for _, w := range b.writes {
		if bytes.Compare(w.Key, start) >= 0 && (end == nil || bytes.Compare(w.Key, end) < 0) {
			writes = append(writes, w)
		}
	}
	sortWrites(writes)
	return writes
}

// Set implements engine.Batch.
func (b *batch) Set(key, value []byte) error { return b.add(engine.Write{Key: key, Value: value}) }

// Create implements engine.Batch.
func (b *batch) Create(key, value []byte) error { return b.Set(key, value) }

// Delete implements engine.Batch.
func (b *batch) Delete(key []byte) error { return b.add(engine.Write{Key: key, Deleted: true}) }

func (b *batch) add(w engine.Write) error {
	if b.view.closed.Load() {
		return engine.ErrClosed
	}
	size, err := engine.CheckWrite(b.size, maxBatchBytes, w.Key, w.Value)
	if err != nil {
		return err
	}
	w.Key, w.Value = bytes.Clone(w.Key), append([]byte{}, w.Value...)
	b.writes[string(w.Key)], b.size = w, size
	return nil
}

// Size implements engine.Batch.
func (b *batch) Size() int { return b.size }

// Commit implements engine.Batch.
func (b *batch) Commit() error {
	if b.view.closed.Load() {
		return engine.ErrClosed
	}
	writes := slices.Collect(maps.Values(b.writes))
	b.Discard()
	return b.engine.WriteAll(writes)
}

// Discard implements engine.Batch.
func (b *batch) Discard() {
	if !b.view.closed.Load() {
		b.view.Close()
		b.writes = nil
		b.engine.batchOpen.Store(false)
	}
}
