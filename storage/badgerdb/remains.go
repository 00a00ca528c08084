package badgerdb

import (
	"bytes"
	"math"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/storage/engine"
)

// ScanRemains calls fn in byte order for every key in r of which the tables have any version, also in lost ranges. The key may be deleted,
// outdated or newer than the view: only Get can tell.
func (v *view) ScanRemains(r engine.KeyRange, fn func(key []byte) (bool, error)) error {
	all, err := v.acquire()
	if err != nil {
		return err
	}
	l := all.within(r.Start, r.End)
	all.release()
	defer l.release()
	it := l.iterator(false, new(error))
	defer it.Close()
	var last []byte
	for it.Seek(y.KeyWithTs(r.Start, math.MaxUint64)); it.Valid(); it.Next() {
		key := y.ParseKey(it.Key())
		if !r.Contains(key) {
			break
		}
		if bytes.Equal(key, last) || len(key) < engine.MinKeyBytes || len(key) > engine.MaxKeyBytes {
			continue
		}
		last = append(last[:0], key...)
		if more, err := fn(last); err != nil || !more {
			return err
		}
	}
	return *it.err
}

var _ engine.CommitComparer = (*view)(nil)

// WrittenTogether reports whether one commit has written the newest versions that are left of all keys, also in lost ranges.
func (v *view) WrittenTogether(keys [][]byte) (bool, error) {
	l, err := v.acquire()
	if err != nil {
		return false, err
	}
	defer l.release()
	var commit uint64
	for i, key := range keys {
		found, err := l.newest(key, v.commit)
		if err != nil || found.Version == 0 || i > 0 && found.Version != commit {
			return false, err
		}
		commit = found.Version
	}
	return true, nil
}
