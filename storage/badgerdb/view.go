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
	era    *era
	closed atomic.Bool
}

// Get implements engine.Reader.
func (v *view) Get(key []byte) ([]byte, error) { return v.GetInto(nil, key) }

// GetInto implements engine.IntoReader.
func (v *view) GetInto(room, key []byte) ([]byte, error) {
	if len(key) < engine.MinKeyBytes {
		return nil, engine.ErrBadKey
	}
	return v.get(room, key)
}

func (v *view) get(room, key []byte) ([]byte, error) {
	l, err := v.acquire()
	if err != nil {
		return nil, err
	}
	defer l.release()
	found, err := l.getBetween(room, nil, key, 0, v.commit)
	if err != nil {
		return nil, err
	}
	if lost := v.tree.lossesSince(v.era).hiding(key, found.Version); lost != nil {
		return nil, lost.err()
	}
	if found.Version == 0 || found.Meta&metaDelete != 0 {
		return nil, engine.ErrNotFound
	}
	return verifyChecksum(key, found.Value)
}

func (v *view) acquire() (*levels, error) {
	if v.closed.Load() {
		return nil, engine.ErrClosed
	}
	return v.tree.acquire()
}

// Scan implements engine.Reader.
func (v *view) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	return v.scanForward(engine.KeyRange{Start: start, End: end}, keysOnly, skipDeletions(fn))
}

// ScanReverse implements engine.View.
func (v *view) ScanReverse(start, end []byte, fn func(key, value []byte) (bool, error)) error {
	return v.scanReverse(engine.KeyRange{Start: start, End: end}, false, skipDeletions(fn))
}

// ScanWithDeletions implements engine.DeletionScanner.
func (v *view) ScanWithDeletions(r engine.KeyRange, reverse, keysOnly bool, fn visitFunc) error {
	if reverse {
		return v.scanReverse(r, keysOnly, fn)
	}
	return v.scanForward(r, keysOnly, fn)
}

var _ engine.DeletionScanner = (*view)(nil)

// visitFunc is called for the keys of a scan, also for deleted ones.
type visitFunc = func(key, value []byte, deleted bool) (more bool, err error)

func skipDeletions(fn func(key, value []byte) (bool, error)) visitFunc {
	return func(key, value []byte, deleted bool) (bool, error) {
		if deleted {
			return true, nil
		}
		return fn(key, value)
	}
}

func (v *view) scanForward(r engine.KeyRange, keysOnly bool, fn visitFunc) error {
	return v.scan(r, false, func(it iterator, r engine.KeyRange) (bool, error) {
		var last []byte // the key whose visible version was found
		for it.Seek(y.KeyWithTs(r.Start, math.MaxUint64)); it.Valid(); it.Next() {
			key := y.ParseKey(it.Key())
			if r.End != nil && bytes.Compare(key, r.End) >= 0 {
				break
			}
			if y.ParseTs(it.Key()) > v.commit || bytes.Equal(key, last) {
				continue
			}
			last = append(last[:0], key...)
			if more, err := visit(last, it.Value(), keysOnly, fn); err != nil || !more {
				return false, err
			}
		}
		return true, *it.err
	})
}

func (v *view) scanReverse(r engine.KeyRange, keysOnly bool, fn visitFunc) error {
	return v.scan(r, true, func(it iterator, r engine.KeyRange) (bool, error) {
		if r.End == nil {
			it.Rewind()
		} else {
			it.Seek(y.KeyWithTs(r.End, math.MaxUint64)) // no entry has that version, so this finds the key before the end
		}
		var (
			key     []byte
			visible y.ValueStruct // a copy: the iterator moves on, and may reuse the memory of its block
		)
		for it.Valid() && bytes.Compare(y.ParseKey(it.Key()), r.Start) >= 0 {
			key, visible.Meta = append(key[:0], y.ParseKey(it.Key())...), metaDelete
			for ; it.Valid() && bytes.Equal(y.ParseKey(it.Key()), key); it.Next() { // the oldest version comes first
				if y.ParseTs(it.Key()) <= v.commit {
					visible.Meta, visible.Value = it.Value().Meta, append(visible.Value[:0], it.Value().Value...)
				}
			}
			if *it.err != nil { // a newer version may be in the damaged block
				break
			}
			if more, err := visit(key, visible, keysOnly, fn); err != nil || !more {
				return false, err
			}
		}
		return true, *it.err
	})
}

// scan calls walk for the part of a range before the first lost key. walk reports whether it has reached the end of that part.
func (v *view) scan(r engine.KeyRange, reverse bool, walk func(it iterator, r engine.KeyRange) (bool, error)) error {
	all, err := v.acquire()
	if err != nil {
		return err
	}
	r, lost := v.tree.lossesSince(v.era).readable(r, reverse)
	l := all.within(r.Start, r.End) // a slow scan keeps the disk space of the tables that it holds
	all.release()
	defer l.release()
	if !r.Contains(r.Start) {
		return lost
	}
	it := l.iterator(reverse, new(error))
	defer it.Close()
	if reachedEnd, err := walk(it, r); err != nil || !reachedEnd {
		return err
	}
	return lost
}

// visit passes a version to fn, unless it belongs to a key of the engine itself.
func visit(key []byte, version y.ValueStruct, keysOnly bool, fn visitFunc) (more bool, err error) {
	switch deleted := version.Meta&metaDelete != 0; {
	case len(key) < engine.MinKeyBytes, len(key) > engine.MaxKeyBytes:
		return true, nil
	case deleted, keysOnly:
		return fn(key, nil, deleted)
	}
	value, err := verifyChecksum(key, version.Value)
	if err != nil {
		return false, err
	}
	return fn(key, value, false)
}

// Close implements engine.View.
func (v *view) Close() {
	if !v.closed.Swap(true) {
		v.tree.closeView(v.commit)
	}
}
