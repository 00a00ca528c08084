package writeback

import (
	"bytes"
	"errors"
	"sort"
	"sync/atomic"

	"github.com/ringkv/ringkv/storage/engine"
)

// innerView is a view of the inner engine, shared by all readers that started between two flushes.
type innerView struct {
	engine.View
	generation uint64 // see cache
	refs       atomic.Int64
}

func newInnerView(e engine.Engine, generation uint64) *innerView {
	v := &innerView{View: e.View(), generation: generation}
	v.refs.Store(1)
	return v
}

func (v *innerView) release() {
	if v.refs.Add(-1) == 0 {
		v.Close()
	}
}

// readState is the state after one commit. A key has its newest version up to that commit, from the first of mutable, immutable and
// innerView that has one.
type readState struct {
	engine    *Engine
	commit    uint64
	mutable   *memTable
	immutable *memTable // nil if no flush is running
	innerView *innerView
	uncached  bool // do not use the cache
}

func (s *readState) get(t tag, key []byte) ([]byte, error) {
	v, ok := s.getFromMemory(t, key)
	if !ok || v.omitted > 0 {
		var err error
		if v, err = s.getFromInner(t, key, false); err != nil {
			return nil, err
		}
	}
	if v.deleted {
		return nil, engine.ErrNotFound
	}
	return v.value, nil
}

// getHead returns the head of a value, and how much is missing.
func (s *readState) getHead(t tag, key []byte) ([]byte, int, error) {
	v, ok := s.getFromMemory(t, key)
	if !ok {
		var err error
		if v, err = s.getFromInner(t, key, true); err != nil {
			return nil, 0, err
		}
	}
	if v.deleted {
		return nil, 0, engine.ErrNotFound
	}
	return v.value, v.omitted, nil
}

func (s *readState) getFromMemory(t tag, key []byte) (version, bool) {
	e := s.engine
	e.mu.RLock()
	defer e.mu.RUnlock()
	if v, ok := s.mutable.get(t, key, s.commit); ok {
		return v, true
	}
	if v, ok := s.immutable.get(t, key, s.commit); ok {
		return v, true
	}
	if s.uncached {
		return version{}, false
	}
	return e.getCached(t, key, s.innerView.generation)
}

// getFromInner reads from the inner engine and adds the result to the cache: the whole value or its head.
func (s *readState) getFromInner(t tag, key []byte, head bool) (version, error) {
	value, err := s.innerView.Get(key)
	v := version{value: value, deleted: errors.Is(err, engine.ErrNotFound)}
	if err != nil && !v.deleted {
		return v, err
	}
	if head {
		v = v.head()
	}
	if s.uncached || len(key) > engine.MaxKeyBytes || len(v.value) > maxCached {
		return v, nil
	}
	e := s.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.cache.generation == s.innerView.generation {
		e.cache.add(t, key, v)
	}
	return v, nil
}

// scan implements engine.Reader.Scan. entries are a batch's own writes in the range. The memtables have few entries in one
// range, so scan collects all of them first.
func (s *readState) scan(entries []entry, start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	return s.scanWith(s.collect(entries, start, end), start, end, keysOnly, fn)
}

// scanWith merges sorted entries with those of the inner engine.
func (s *readState) scanWith(entries []entry, start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	merged := mergedScan{entries: entries, keysOnly: keysOnly, fn: fn}
	if err := s.innerView.Scan(start, end, keysOnly, merged.visitInner); err != nil || merged.ended {
		return err
	}
	return merged.rest()
}

func (s *readState) collect(entries []entry, start, end []byte) []entry {
	s.engine.mu.RLock()
	entries = s.mutable.collect(entries, start, end, s.commit)
	entries = s.immutable.collect(entries, start, end, s.commit)
	s.engine.mu.RUnlock()
	return sortByKey(entries)
}

// mergedScan merges entries from memory and from the inner engine by key. If both have a key, memory has the newer version.
type mergedScan struct {
	entries  []entry // ascending; those that are still to come
	reverse  bool
	keysOnly bool
	fn       func(key, value []byte) (bool, error)
	ended    bool
}

// visitInner is called for each key of the inner engine.
func (s *mergedScan) visitInner(key, value []byte) (bool, error) {
	for len(s.entries) > 0 {
		order := bytes.Compare(s.first().key(), key)
		if order == 0 {
			return s.next()
		}
		if order < 0 == s.reverse {
			break
		}
		if more, err := s.next(); err != nil || !more {
			return false, err
		}
	}
	return s.emit(key, value)
}

// first returns the entry that comes next in the scan's order.
func (s *mergedScan) first() entry {
	if s.reverse {
		return s.entries[len(s.entries)-1]
	}
	return s.entries[0]
}

func (s *mergedScan) next() (bool, error) {
	e := s.first()
	if s.reverse {
		s.entries = s.entries[:len(s.entries)-1]
	} else {
		s.entries = s.entries[1:]
	}
	switch {
	case e.deleted():
		return true, nil
	case s.keysOnly:
		return s.emit(e.key(), nil)
	}
	return s.emit(e.key(), e.value())
}

func (s *mergedScan) emit(key, value []byte) (bool, error) {
	more, err := s.fn(key, value)
	s.ended = !more || err != nil
	return more, err
}

func (s *mergedScan) rest() error {
	for len(s.entries) > 0 && !s.ended {
		if _, err := s.next(); err != nil {
			return err
		}
	}
	return nil
}

// view implements engine.View.
type view struct {
	readState
	closed atomic.Bool

	narrowed bool
	inMemory []entry // if narrowed: the sorted entries of the memtables in its range
}

// Narrow implements engine.Narrower. It collects and sorts the entries of the memtables once, instead of for each scan.
func (v *view) Narrow(start, end []byte) engine.View {
	if v.closed.Load() {
		return v
	}
	v.innerView.refs.Add(1)
	return &view{readState: v.readState, narrowed: true, inMemory: v.entries(start, end)}
}

// entries returns the sorted entries of the memtables in a range. The caller must not change them.
func (v *view) entries(start, end []byte) []entry {
	if !v.narrowed {
		return v.collect(nil, start, end)
	}
	at := func(entries []entry, key []byte) int {
		return sort.Search(len(entries), func(i int) bool { return bytes.Compare(entries[i].key(), key) >= 0 })
	}
	entries := v.inMemory[at(v.inMemory, start):]
	if end != nil {
		entries = entries[:at(entries, end)]
	}
	return entries
}

// Get implements engine.Reader.
func (v *view) Get(key []byte) ([]byte, error) {
	if v.closed.Load() {
		return nil, engine.ErrClosed
	}
	if len(key) < engine.MinKeyBytes {
		return nil, engine.ErrBadKey
	}
	return v.get(v.engine.tag(key), key)
}

// Scan implements engine.Reader.
func (v *view) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	if v.closed.Load() {
		return engine.ErrClosed
	}
	return v.scanWith(v.entries(start, end), start, end, keysOnly, fn)
}

// ScanReverse implements engine.View.
func (v *view) ScanReverse(start, end []byte, fn func(key, value []byte) (bool, error)) error {
	if v.closed.Load() {
		return engine.ErrClosed
	}
	merged := mergedScan{entries: v.entries(start, end), reverse: true, fn: fn}
	if err := v.innerView.ScanReverse(start, end, merged.visitInner); err != nil || merged.ended {
		return err
	}
	return merged.rest()
}

// Close implements engine.View.
func (v *view) Close() {
	if v.closed.CompareAndSwap(false, true) {
		v.innerView.release()
	}
}
