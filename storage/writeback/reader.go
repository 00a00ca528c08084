package writeback

import (
	"errors"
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
	gaps      gaps
	arenaEnd  place // of mutable; later commits come after it
	uncached  bool  // use neither cache nor gaps
}

func (s *readState) get(t tag, key []byte) ([]byte, error) { return s.getInto(nil, t, key) }

func (s *readState) getInto(room []byte, t tag, key []byte) ([]byte, error) {
	v, ok := s.getFromMemory(t, key)
	if !ok || v.omitted > 0 {
		var err error
		if v, err = s.getFromInner(room, t, key, false); err != nil {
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
		if v, err = s.getFromInner(nil, t, key, true); err != nil {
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
func (s *readState) getFromInner(room []byte, t tag, key []byte, head bool) (version, error) {
	value, err := engine.GetInto(s.innerView.View, room, key)
	v := version{value: value, deleted: errors.Is(err, engine.ErrNotFound)}
	if err != nil && !v.deleted {
		return v, err
	}
	if head {
		v = s.engine.cache.headOf(key, v)
	}
	if s.uncached || len(key) > engine.MaxKeyBytes || len(v.value) > maxCached || s.engine.scanOnly.Contains(key) {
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

// view implements engine.View.
type view struct {
	readState
	closed atomic.Bool
}

// Get implements engine.Reader.
func (v *view) Get(key []byte) ([]byte, error) { return v.GetInto(nil, key) }

var _ engine.IntoReader = (*view)(nil)

// GetInto implements engine.IntoReader.
func (v *view) GetInto(room, key []byte) ([]byte, error) {
	if err := v.checkGet(key); err != nil {
		return nil, err
	}
	return v.getInto(room, v.engine.tag(key), key)
}

var _ engine.HeadReader = (*view)(nil)

// GetHead implements engine.HeadReader.
func (v *view) GetHead(key []byte) ([]byte, int, error) {
	if err := v.checkGet(key); err != nil {
		return nil, 0, err
	}
	return v.getHead(v.engine.tag(key), key)
}

func (v *view) checkGet(key []byte) error {
	if v.closed.Load() {
		return engine.ErrClosed
	}
	if len(key) < engine.MinKeyBytes {
		return engine.ErrBadKey
	}
	return nil
}

// Scan implements engine.Reader.
func (v *view) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	if v.closed.Load() {
		return engine.ErrClosed
	}
	return v.scan(nil, scanRequest{KeyRange: engine.KeyRange{Start: start, End: end}, keysOnly: keysOnly}, fn)
}

// ScanReverse implements engine.View.
func (v *view) ScanReverse(start, end []byte, fn func(key, value []byte) (bool, error)) error {
	if v.closed.Load() {
		return engine.ErrClosed
	}
	return v.scan(nil, scanRequest{KeyRange: engine.KeyRange{Start: start, End: end}, reverse: true}, fn)
}

// Close implements engine.View.
func (v *view) Close() {
	if v.closed.CompareAndSwap(false, true) {
		v.innerView.release()
	}
}
