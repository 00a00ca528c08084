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
	tree       *tree
	commit     uint64
	era        *era
	closed     atomic.Bool
	background bool // its reads leave the page cache as it is
}

var (
	_ engine.Backgrounder = (*view)(nil)
	_ engine.IntoReader   = (*view)(nil)
)

// Background returns another view of the same commit, for a check that reads much once. Its reads leave the page cache as it is. The
// caller must close both views.
func (v *view) Background() engine.View {
	v.tree.mu.Lock()
	defer v.tree.mu.Unlock()
	v.tree.views[v.commit]++
	return &view{tree: v.tree, commit: v.commit, era: v.era, background: true}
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
	for failures := 1; ; failures++ {
		if value, err := v.getOnce(room, key); err == nil || !v.tree.mended(err, failures) {
			return value, err
		}
	}
}

func (v *view) getOnce(room, key []byte) ([]byte, error) {
	l, err := v.acquire()
	if err != nil {
		return nil, err
	}
	defer l.release()
	found, err := l.get(room, key, 0, v.commit, v.background)
	if err != nil {
		return nil, err
	}
	if lost := v.tree.lossesSince(v.era).hiding(key, found.Version); lost != nil {
		return nil, lost.err()
	}
	return valueOf(key, found)
}

// valueOf returns the result of a get that has found a version.
func valueOf(key []byte, found y.ValueStruct) ([]byte, error) {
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
	return v.ScanWithDeletions(engine.KeyRange{Start: start, End: end}, false, keysOnly, skipDeletions(fn))
}

// ScanReverse implements engine.View.
func (v *view) ScanReverse(start, end []byte, fn func(key, value []byte) (bool, error)) error {
	return v.ScanWithDeletions(engine.KeyRange{Start: start, End: end}, true, false, skipDeletions(fn))
}

// ScanWithDeletions implements engine.DeletionScanner.
func (v *view) ScanWithDeletions(r engine.KeyRange, reverse, keysOnly bool, fn visitFunc) error {
	if v.tree.salvageForRead.Load() != nil {
		return v.scanMending(r, reverse, keysOnly, fn)
	}
	return v.scanParts(r, reverse, keysOnly, fn)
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

// walkForward passes the keys of a range in some runs to fn. It reports whether it has reached the end.
//
// One run usually has many keys in a row. So this merges the runs itself, and stays with one cursor until that reaches the key of another.
func (v *view) walkForward(runs [][]*tableFile, r engine.KeyRange, keysOnly bool, fn visitFunc) (bool, error) {
	var (
		damage  error  // ends the scan, since the other cursors would go on with versions that the damaged block may hide
		last    []byte // the key whose visible version was found
		cursors = make([]*cursor, len(runs))
		start   = y.KeyWithTs(r.Start, math.MaxUint64)
	)
	for i, run := range runs {
		cursors[i] = newCursor(run, false, &damage)
		cursors[i].background = v.background
		cursors[i].Seek(start)
	}
	defer func() {
		for _, c := range cursors {
			c.release()
		}
	}()
	for damage == nil {
		c, bound := firstCursor(cursors, r.End)
		if c == nil {
			break
		}
		for inBounds := true; inBounds; inBounds = c.valid && (bound == nil || bytes.Compare(y.ParseKey(c.key), bound) < 0) {
			if key := y.ParseKey(c.key); y.ParseTs(c.key) <= v.commit && !bytes.Equal(key, last) {
				last, c.key = key, last // saves a copy; Next does not read the cursor's key
				if more, err := visit(last, c.value, keysOnly, fn); err != nil || !more {
					return false, err
				}
			}
			c.Next()
		}
	}
	return true, damage
}

// firstCursor returns the forward cursor with the first version, or nil if none has a key before end. Below bound, no other cursor has a
// key. A nil end or bound means none.
func firstCursor(cursors []*cursor, end []byte) (first *cursor, bound []byte) {
	for _, c := range cursors {
		if c.valid && (first == nil || y.CompareKeys(c.key, first.key) < 0) {
			first = c
		}
	}
	if first == nil || end != nil && bytes.Compare(y.ParseKey(first.key), end) >= 0 {
		return nil, nil
	}
	bound = end
	for _, c := range cursors {
		if c != first && c.valid && (bound == nil || bytes.Compare(y.ParseKey(c.key), bound) < 0) {
			bound = y.ParseKey(c.key)
		}
	}
	return first, bound
}

func (v *view) walkReverse(it *iterator, r engine.KeyRange, keysOnly bool, fn visitFunc) (bool, error) {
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
}

// scanParts scans a range up to the first lost key. It takes the tables of one part at a time: a scan seldom reads all of a wide range,
// and a slow one keeps the disk space of the tables that it holds.
func (v *view) scanParts(r engine.KeyRange, reverse, keysOnly bool, fn visitFunc) error {
	for {
		all, err := v.acquire()
		if err != nil {
			return err
		}
		readable, lost := v.tree.lossesSince(v.era).readable(r, reverse)
		part, more := all.leading(readable, reverse)
		l := all.within(part.Start, part.End)
		all.release()
		switch reachedEnd, err := v.scanPart(l, part, reverse, keysOnly, fn); {
		case err != nil || !reachedEnd:
			return err
		case !more:
			return lost
		case reverse:
			r.End = part.Start
		default:
			r.Start = part.End
		}
	}
}

// scanPart scans a range in its tables, and releases them.
func (v *view) scanPart(l *levels, r engine.KeyRange, reverse, keysOnly bool, fn visitFunc) (reachedEnd bool, err error) {
	defer l.release()
	if !r.Contains(r.Start) {
		return true, nil
	}
	if !reverse {
		return v.walkForward(l.runs(), r, keysOnly, fn)
	}
	it := mergeRuns(l.runs(), true, v.background, new(error))
	defer it.Close()
	return v.walkReverse(it, r, keysOnly, fn)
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
