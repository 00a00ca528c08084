package consistentcut

import (
	"bytes"
	"slices"

	"github.com/ringkv/ringkv/storage/engine"
)

// overlay is a batch in memory above a view. It is never committed.
type overlay struct {
	base   engine.Reader
	writes []write // in the order of their keys
	size   int
}

// write is a new value, nil for a deletion.
type write struct{ key, value []byte }

var _ engine.Batch = (*overlay)(nil)

func (o *overlay) find(key []byte) (int, bool) {
	return slices.BinarySearchFunc(o.writes, key, func(w write, k []byte) int { return bytes.Compare(w.key, k) })
}

// Get implements engine.Reader.
func (o *overlay) Get(key []byte) ([]byte, error) {
	i, ok := o.find(key)
	switch {
	case !ok:
		return o.base.Get(key)
	case o.writes[i].value == nil:
		return nil, engine.ErrNotFound
	}
	return o.writes[i].value, nil
}

// Scan implements engine.Reader.
func (o *overlay) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	from, _ := o.find(start)
	to := len(o.writes)
	if end != nil {
		to, _ = o.find(end)
	}
	own := slices.Clone(o.writes[from:max(from, to)]) // fn may write
	more := true
	pass := func(w write) (err error) {
		if w.value == nil {
			return nil
		}
		if keysOnly {
			w.value = nil
		}
		more, err = fn(w.key, w.value)
		return err
	}
	err := o.base.Scan(start, end, keysOnly, func(key, value []byte) (bool, error) {
		for len(own) > 0 && more && bytes.Compare(own[0].key, key) <= 0 {
			w := own[0]
			own = own[1:]
			if err := pass(w); err != nil || !more {
				return false, err
			}
			if bytes.Equal(w.key, key) {
				return true, nil
			}
		}
		var err error
		more, err = fn(key, value)
		return more, err
	})
	for len(own) > 0 && more && err == nil {
		err = pass(own[0])
		own = own[1:]
	}
	return err
}

// Set implements engine.Batch.
func (o *overlay) Set(key, value []byte) error { return o.write(key, append([]byte{}, value...)) }

// Create implements engine.Batch.
func (o *overlay) Create(key, value []byte) error { return o.Set(key, value) }

// Delete implements engine.Batch.
func (o *overlay) Delete(key []byte) error { return o.write(key, nil) }

func (o *overlay) write(key, value []byte) (err error) {
	if o.size, err = engine.CheckWrite(o.size, maxOverlay, key, value); err != nil {
		return err
	}
	if i, ok := o.find(key); ok {
		o.writes[i].value = value
	} else {
		o.writes = slices.Insert(o.writes, i, write{slices.Clone(key), value})
	}
	return nil
}

// maxOverlay limits what the transactions in doubt of one partition may write.
const maxOverlay = 1 << 30

// Size implements engine.Batch.
func (o *overlay) Size() int { return o.size }

// Commit implements engine.Batch. It does nothing: whoever has the overlay sees its writes.
func (o *overlay) Commit() error { return nil }

// Discard implements engine.Batch.
func (o *overlay) Discard() {}
