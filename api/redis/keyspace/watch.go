package keyspace

import (
	"context"
	"slices"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// Watches are the keys that a connection watches, as WATCH has found them. The zero value has none.
type Watches struct {
	keys   [][]byte
	marks  map[string]mark
	memory int64
}

// mark is the version of a key. An absent key has none, so the last removal in its partition shows whether it has existed meanwhile.
type mark struct{ version, lastRemoval command.Version }

// Memory returns about how many bytes w takes.
func (w *Watches) Memory() int64 { return w.memory }

// Watch adds keys to w. Those that it has keep their marks.
func (db *DB) Watch(ctx context.Context, w *Watches, keys [][]byte) error {
	keys = slices.DeleteFunc(slices.Clone(distinct(keys)), func(key []byte) bool { _, has := w.marks[string(key)]; return has })
	if len(w.keys)+len(keys) > MaxKeys {
		return ErrTooManyKeys
	}
	marks, err := db.marksOf(ctx, keys, db.store.ReadEach)
	if err != nil {
		return err
	}
	if w.marks == nil {
		w.marks = make(map[string]mark, len(keys))
	}
	const entryMemory = 96
	for i, key := range keys {
		w.keys, w.marks[string(key)] = append(w.keys, key), marks[i]
		w.memory += 2*int64(len(key)) + entryMemory
	}
	return nil
}

func (db *DB) marksOf(ctx context.Context, keys [][]byte, read itemRead) ([]mark, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	claim := budget.Of(ctx)
	before := claim.Bytes()
	items, err := read(ctx, keys)
	if isTooLarge(err) {
		claim.Reuse(before)
		return db.marksOfLarge(ctx, keys, read)
	}
	return marksIn(items), ErrorOf(err, false)
}

func marksIn(items []txn.Item) []mark {
	marks := make([]mark, len(items))
	for i := range items {
		if marks[i].version = items[i].Version; items[i].Version == 0 {
			marks[i].lastRemoval = items[i].LastRemoval
		}
	}
	return marks
}

// marksOfLarge is marksOf for keys whose values are too large for one read. It reads only the absent ones.
func (db *DB) marksOfLarge(ctx context.Context, keys [][]byte, read itemRead) ([]mark, error) {
	versions, err := db.versions(ctx, keys)
	if err != nil {
		return nil, err
	}
	var absent [][]byte
	for i, version := range versions {
		if version == 0 {
			absent = append(absent, keys[i])
		}
	}
	rest, err := db.marksOf(ctx, absent, read)
	if err != nil {
		return nil, err
	}
	marks := make([]mark, len(keys))
	for i, version := range versions {
		marks[i].version = version
		if version == 0 {
			marks[i], rest = rest[0], rest[1:]
		}
	}
	return marks, nil
}

// hold reports whether no watched key has changed. It reads the keys through v, whose commit then depends on their versions. The last
// removal cannot be a condition: locks do not hold it still, and votes are evaluated again.
func (w *Watches) hold(v *View) bool {
	if w == nil {
		return true
	}
	var absent [][]byte
	for _, key := range w.keys {
		if !v.Exists(key) {
			absent = append(absent, key)
		}
		if e := v.entry(key); v.err != nil || e.outdated || e.version != w.marks[string(key)].version {
			return false
		}
	}
	marks, err := v.db.marksOf(v.ctx, absent, v.db.store.ReadEach)
	v.Fail(err)
	return slices.EqualFunc(absent, marks, func(key []byte, now mark) bool { return now == w.marks[string(key)] })
}
