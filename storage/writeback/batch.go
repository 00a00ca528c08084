package writeback

import (
	"github.com/ringkv/ringkv/storage/engine"
)

var _ engine.HeadReader = (*batch)(nil)

// batch implements engine.Batch and engine.HeadReader.
type batch struct {
	readState
	writes *memTable
	size   int
	shared bool // the caller may have slices of writes
	ended  bool
}

// Get implements engine.Reader.
func (b *batch) Get(key []byte) ([]byte, error) {
	switch {
	case b.ended:
		return nil, engine.ErrClosed
	case len(key) < engine.MinKeyBytes:
		return nil, engine.ErrBadKey
	}
	t := b.engine.tag(key)
	v, ok := b.writes.get(t, key, newest)
	switch {
	case !ok:
		return b.get(t, key)
	case v.deleted:
		return nil, engine.ErrNotFound
	}
	b.shared = true
	return v.value, nil
}

// GetHead implements engine.HeadReader.
func (b *batch) GetHead(key []byte) ([]byte, int, error) {
	if !b.ended && len(key) >= engine.MinKeyBytes {
		t := b.engine.tag(key)
		if _, ok := b.writes.get(t, key, newest); !ok {
			return b.getHead(t, key)
		}
	}
	value, err := b.Get(key)
	return value, 0, err
}

// Scan implements engine.Reader.
func (b *batch) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	if b.ended {
		return engine.ErrClosed
	}
	b.shared = true
	own := sortByKey(b.writes.collect(nil, start, end, newest))
	return b.scan(own, scanRequest{KeyRange: engine.KeyRange{Start: start, End: end}, keysOnly: keysOnly}, fn)
}

// Set implements engine.Batch.
func (b *batch) Set(key, value []byte) error {
	if err := b.addSize(key, value); err != nil {
		return err
	}
	b.writes.put(b.engine.tag(key), key, version{value: value}, 0, false)
	return nil
}

// Create implements engine.Batch. If the key is deleted before its memtable is flushed, nothing of it is written.
func (b *batch) Create(key, value []byte) error {
	if err := b.addSize(key, value); err != nil {
		return err
	}
	b.writes.put(b.engine.tag(key), key, version{value: value, created: true}, 0, false)
	return nil
}

// Delete implements engine.Batch.
func (b *batch) Delete(key []byte) error {
	if err := b.addSize(key, nil); err != nil {
		return err
	}
	b.writes.put(b.engine.tag(key), key, version{deleted: true}, 0, false)
	return nil
}

// Size implements engine.Batch.
func (b *batch) Size() int { return b.size }

// Commit implements engine.Batch.
func (b *batch) Commit() error {
	if b.ended {
		return engine.ErrClosed
	}
	defer b.Discard()
	if b.size == 0 {
		return nil
	}
	return b.engine.commit(b.writes)
}

// Discard implements engine.Batch.
func (b *batch) Discard() {
	if b.ended {
		return
	}
	b.ended = true
	b.innerView.release()
	b.writes.clear(b.shared)
	b.engine.batchOpen.Store(false)
}

// addSize checks a write and adds its size.
func (b *batch) addSize(key, value []byte) error {
	if b.ended {
		return engine.ErrClosed
	}
	size, err := engine.CheckWrite(b.size, b.engine.MaxBatchBytes(), key, value)
	if err == nil {
		b.size = size
	}
	return err
}
