package memdb

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/storage/engine"
)

// view implements engine.View.
type view struct {
	engine *Engine
	tree   *tree
	failed error // the engine's error when the view was opened
	closed bool
}

// Get implements engine.Reader.
func (v *view) Get(key []byte) ([]byte, error) {
	if err := v.usable(); err != nil {
		return nil, err
	}
	return get(v.tree, key)
}

// Scan implements engine.Reader.
func (v *view) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	if err := v.usable(); err != nil {
		return err
	}
	return scan(v.tree, start, end, keysOnly, fn)
}

// ScanReverse implements engine.View.
func (v *view) ScanReverse(start, end []byte, fn func(key, value []byte) (bool, error)) error {
	if err := v.usable(); err != nil {
		return err
	}
	var failed error
	visit := func(item kv) bool {
		if end != nil && bytes.Equal(item.key, end) {
			return true
		}
		if bytes.Compare(item.key, start) < 0 {
			return false
		}
		more, err := fn(item.key, item.value)
		failed = err
		return more && err == nil
	}
	if end == nil {
		v.tree.Reverse(visit)
	} else {
		v.tree.Descend(kv{key: end}, visit)
	}
	return failed
}

// Close implements engine.View.
func (v *view) Close() { v.closed = true }

func (v *view) usable() error {
	if v.closed {
		return engine.ErrClosed
	}
	if err := v.engine.usable(); errors.Is(err, engine.ErrClosed) {
		return err
	}
	return v.failed
}

// batch implements engine.Batch and engine.HeadReader.
type batch struct {
	engine *Engine
	tree   *tree // the engine's state with the batch's writes
	size   int
	ended  bool
}

// Get implements engine.Reader.
func (b *batch) Get(key []byte) ([]byte, error) {
	if err := b.usable(); err != nil {
		return nil, err
	}
	return get(b.tree, key)
}

var _ engine.HeadReader = (*batch)(nil)

// GetHead implements engine.HeadReader. It returns no more than it must, so that tests find callers that need the rest.
func (b *batch) GetHead(key []byte) ([]byte, int, error) {
	value, err := b.Get(key)
	n := min(len(value), engine.HeadBytes)
	return value[:n:n], len(value) - n, err
}

// Scan implements engine.Reader.
func (b *batch) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	if err := b.usable(); err != nil {
		return err
	}
	return scan(b.tree.Copy(), start, end, keysOnly, fn)
}

// Set implements engine.Batch.
func (b *batch) Set(key, value []byte) error {
	if err := b.addSize(key, value); err != nil {
		return err
	}
	b.tree.Set(kv{slices.Clone(key), append([]byte{}, value...)})
	return nil
}

// Create implements engine.Batch. It panics if the key exists: an engine that relies on its absence
// would lose a deletion.
func (b *batch) Create(key, value []byte) error {
	if _, err := b.Get(key); err == nil {
		panic(fmt.Sprintf("memdb: Create of the existing key %x", key))
	}
	return b.Set(key, value)
}

// Delete implements engine.Batch.
func (b *batch) Delete(key []byte) error {
	if err := b.addSize(key, nil); err != nil {
		return err
	}
	b.tree.Delete(kv{key: key})
	return nil
}

// Size implements engine.Batch.
func (b *batch) Size() int { return b.size }

// Commit implements engine.Batch.
func (b *batch) Commit() error {
	if b.ended {
		return engine.ErrClosed
	}
	b.ended = true
	return b.engine.commit(b.tree)
}

// Discard implements engine.Batch.
func (b *batch) Discard() {
	if !b.ended {
		b.ended = true
		b.engine.discard()
	}
}

func (b *batch) usable() error {
	if b.ended {
		return engine.ErrClosed
	}
	return b.engine.usable()
}

// addSize checks a write and adds its size.
func (b *batch) addSize(key, value []byte) error {
	if err := b.usable(); err != nil {
		return err
	}
	size, err := engine.CheckWrite(b.size, b.engine.opts.MaxBatchBytes, key, value)
	if err == nil {
		b.size = size
	}
	return err
}

func get(t *tree, key []byte) ([]byte, error) {
	p, ok := t.Get(kv{key: key})
	if !ok {
		return nil, engine.ErrNotFound
	}
	return p.value, nil
}

func scan(t *tree, start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	var err error
	t.Ascend(kv{key: start}, func(p kv) bool {
		if end != nil && bytes.Compare(p.key, end) >= 0 {
			return false
		}
		value := p.value
		if keysOnly {
			value = nil
		}
		var more bool
		more, err = fn(p.key, value)
		return more && err == nil
	})
	return err
}
