package badgerdb

import (
	"bytes"
	"math"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/storage/engine"
)

// view implements engine.View. Each read uses the tables of its moment and ignores newer versions. So a view keeps the versions that it
// can read, but no files.
type view struct {
	tree   *tree
	commit uint64
	closed atomic.Bool
}

// Get implements engine.Reader.
func (v *view) Get(key []byte) ([]byte, error) {
	if len(key) < engine.MinKeyBytes {
		return nil, engine.ErrBadKey
	}
	return v.get(key)
}

func (v *view) get(key []byte) ([]byte, error) {
	l, err := v.acquire()
	if err != nil {
		return nil, err
	}
	defer l.release()
	found, ok := l.get(key, v.commit)
	if !ok || found.Meta&metaDelete != 0 {
		return nil, engine.ErrNotFound
	}
	return verifyChecksum(key, bytes.Clone(found.Value))
}

func (v *view) acquire() (*levels, error) {
	if v.closed.Load() {
		return nil, engine.ErrClosed
	}
	return v.tree.acquire()
}

// acquireRange returns only the tables of a range, since a slow scan keeps the disk space of those that merges replace meanwhile.
func (v *view) acquireRange(start, end []byte) (*levels, error) {
	l, err := v.acquire()
	if err != nil {
		return nil, err
	}
	defer l.release()
	return l.within(start, end), nil
}

// Scan implements engine.Reader.
func (v *view) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	l, err := v.acquireRange(start, end)
	if err != nil {
		return err
	}
	defer l.release()
	it := l.iterator(false)
	defer it.Close()
	var last []byte // the key whose visible version was found
	for it.Seek(y.KeyWithTs(start, math.MaxUint64)); it.Valid(); it.Next() {
		key := y.ParseKey(it.Key())
		if end != nil && bytes.Compare(key, end) >= 0 {
			return nil
		}
		if y.ParseTs(it.Key()) > v.commit || bytes.Equal(key, last) {
			continue
		}
		last = append(last[:0], key...)
		if more, err := visit(last, it.Value(), keysOnly, fn); err != nil || !more {
			return err
		}
	}
	return nil
}

// ScanReverse implements engine.View.
func (v *view) ScanReverse(start, end []byte, fn func(key, value []byte) (bool, error)) error {
	l, err := v.acquireRange(start, end)
	if err != nil {
		return err
	}
	defer l.release()
	it := l.iterator(true)
	defer it.Close()
	if end == nil {
		it.Rewind()
	} else {
		it.Seek(y.KeyWithTs(end, math.MaxUint64)) // no entry has that version, so this finds the key before end
	}
	var key []byte
	for it.Valid() && bytes.Compare(y.ParseKey(it.Key()), start) >= 0 {
		key = append(key[:0], y.ParseKey(it.Key())...)
		visible := y.ValueStruct{Meta: metaDelete}
		for ; it.Valid() && bytes.Equal(y.ParseKey(it.Key()), key); it.Next() { // the oldest version comes first
			if y.ParseTs(it.Key()) <= v.commit {
				visible = it.Value()
			}
		}
		if more, err := visit(key, visible, false, fn); err != nil || !more {
			return err
		}
	}
	return nil
}

// visit passes a version to fn, unless it is a deletion or belongs to a key of the engine itself.
func visit(key []byte, version y.ValueStruct, keysOnly bool, fn func(key, value []byte) (bool, error)) (more bool, err error) {
	switch {
	case version.Meta&metaDelete != 0, len(key) < engine.MinKeyBytes, len(key) > engine.MaxKeyBytes:
		return true, nil
	case keysOnly:
		return fn(key, nil)
	}
	value, err := verifyChecksum(key, version.Value)
	if err != nil {
		return false, err
	}
	return fn(key, value)
}

// Close implements engine.View.
func (v *view) Close() {
	if !v.closed.Swap(true) {
		v.tree.closeView(v.commit)
	}
}
