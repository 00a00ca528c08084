// Package writeback is an engine.Engine with memtables in front of another engine. It keeps commits in memory and writes many
// of them as one batch. A commit waits for no disk, and a value that changes often reaches the disk rarely.
//
//	batch ──Commit──► mutable memtable ──► immutable memtable ──one batch──► inner engine ──Sync──► durable
//
// When the process ends, the commits in memtables are lost; a power loss can also take batches that the inner engine has not synced.
// The inner engine then has the state after some commit, in all partitions. The user must be able to repeat the rest, as a replica does
// from the raft log.
//
// Memtables and cache can hide damage on disk; see UncachedView.
package writeback

import (
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringkv/ringkv/storage/engine"
)

// Engine is an engine.Engine with memtables in front of another engine, the inner engine. View, UncachedView and DiskBytes may be
// called from any goroutine. All other methods must be called from one goroutine, the writer.
type Engine struct {
	inner         engine.Engine
	throttler     engine.Throttler // inner, or nil if its commits never wait for merges
	maxFlushBytes int              // limit of a memtable, in bytes as Batch.Size counts them; a single larger commit is allowed
	seed          maphash.Seed
	scanOnly      engine.KeyRange // see ScanOnly
	onFlush       func()          // see NewStepped; nil: each flush has its own goroutine

	// Used only by the writer, but for batchOpen.
	batchOpen  atomic.Bool
	batchTable *memTable // writes of the open batch
	flush      *flush    // nil if none is running
	synced     uint64    // number of the last commit that is durable
	wanted     uint64    // number of the last commit that a sync was asked for
	background background
	closed     bool

	mu         sync.RWMutex  // guards the fields below, and the contents of current.mutable
	current    readState     // the state after the last commit
	newestView atomic.Uint64 // number of the last commit that a view sees
	cache      cache         // values read from the inner engine
	filter     filter        // of the keys in the inner engine
	failed     error         // why the engine can no longer be used
}

var _ engine.Engine = (*Engine)(nil)

// New returns an Engine in front of inner. The caller must not write, sync or close inner any more.
func New(inner engine.Engine) *Engine {
	e := &Engine{
		inner: inner, maxFlushBytes: min(inner.MaxBatchBytes(), maxMemTableBytes), seed: maphash.MakeSeed(), batchTable: newMemTable(0),
		cache: newCache(), filter: newFilter(), scanOnly: engine.KeyRange{End: []byte{}},
	}
	e.throttler, _ = inner.(engine.Throttler)
	e.current = readState{engine: e, mutable: newMemTable(0), innerView: newInnerView(inner, e.cache.generation)}
	return e
}

// NewStepped returns an Engine without goroutines, for simulations and tests. A flush advances only in Step, and when the
// writer has to wait for it. onFlush is called when a flush starts, and must not use the engine. memTableBytes limits the
// memtables, if it is less than a batch of inner holds.
func NewStepped(inner engine.Engine, memTableBytes int, onFlush func()) *Engine {
	e := New(inner)
	e.maxFlushBytes, e.onFlush = min(e.maxFlushBytes, memTableBytes), onFlush
	return e
}

// ScanOnly names a range whose keys are scanned and hardly ever read by Get. They then take no room in the cache and the filter. Call it
// before all other methods.
func (e *Engine) ScanOnly(r engine.KeyRange) { e.scanOnly = r }

// CacheWhole names a range whose values are short, and are read by each write that replaces them. The cache keeps them whole where it would
// keep only their heads. Call it before all other methods.
func (e *Engine) CacheWhole(r engine.KeyRange) { e.cache.whole = r }

// GrowCache lets the cache grow with the number of keys, from about 50 MiB up to so many bytes and at most 2 GiB. Call it before all
// other methods.
func (e *Engine) GrowCache(limit int64) { e.cache.allowGrowth(limit) }

// View implements engine.Engine.
func (e *Engine) View() engine.View { return e.view(false) }

// UncachedView is a View that reads the inner engine instead of the cache. It finds damage on the disk that the cache hides.
// If the inner engine can, it also leaves the page cache as it is.
func (e *Engine) UncachedView() engine.View {
	v := e.view(true)
	if inner, ok := v.innerView.View.(engine.Backgrounder); ok {
		shared := v.innerView
		v.innerView = &innerView{View: inner.Background(), generation: shared.generation}
		v.innerView.refs.Store(1)
		shared.release()
	}
	return v
}

func (e *Engine) view(uncached bool) *view {
	e.mu.RLock()
	defer e.mu.RUnlock()
	e.newestView.Store(e.current.commit) // views opened concurrently store the same number
	v := &view{readState: e.acquireState()}
	v.uncached = uncached
	return v
}

// acquireState returns the current state. The caller must release its inner view. It must hold mu.
func (e *Engine) acquireState() readState {
	e.current.innerView.refs.Add(1)
	s := e.current
	s.arenaEnd = s.mutable.arena.end()
	return s
}

// Batch implements engine.Engine. It panics if another batch is open.
func (e *Engine) Batch() engine.Batch {
	if !e.batchOpen.CompareAndSwap(false, true) {
		panic("writeback: another batch is open")
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return &batch{readState: e.acquireState(), writes: e.batchTable}
}

// MaxBatchBytes implements engine.Engine.
func (e *Engine) MaxBatchBytes() int { return e.inner.MaxBatchBytes() }

// DiskBytes implements engine.Engine.
func (e *Engine) DiskBytes() int64 { return e.inner.DiskBytes() }

// The mutable memtable is flushed when it takes flushMemory, obsolete versions included. If the previous flush is still running,
// commits go on until it takes maxMemory, and then wait.
const (
	flushMemory = 16 << 20
	maxMemory   = 64 << 20
)

// maxMemTableBytes is the limit of Engine.maxFlushBytes. It is about 9.6 MiB.
const maxMemTableBytes = 10_000_000

// commit adds the writes of a batch to the mutable memtable, and starts a flush if that is large.
func (e *Engine) commit(writes *memTable) error {
	if err := e.usable(); err != nil {
		return err
	}
	if e.current.mutable.bytes+writes.bytes > e.maxFlushBytes || e.current.mutable.arena.bytes > maxMemory {
		if err := e.waitFlush(); err != nil {
			return err
		}
		e.startFlush()
	}
	before := e.current.mutable.bytes
	e.addToMutable(writes)
	e.countCommit(writes.bytes, e.current.mutable.bytes-before)
	if m := e.current.mutable; (m.bytes > e.maxFlushBytes/2 || m.arena.bytes > flushMemory) && e.flushDone() {
		e.startFlush()
	}
	return nil
}

// warmedAtOnce is the number of slots whose reads overlap.
const warmedAtOnce = 32

func (e *Engine) addToMutable(writes *memTable) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.current.commit++
	for some := range slices.Chunk(writes.keys, warmedAtOnce) {
		for _, r := range some {
			e.current.mutable.index.warm(writes.arena.at(r).tag())
		}
		for _, r := range some {
			e.addWrite(writes.arena.at(r))
		}
	}
}

// addWrite adds a write of the newest commit to the mutable memtable. The caller must hold mu.
func (e *Engine) addWrite(w entry) {
	t, key, v, m := w.tag(), w.key(), w.version(), e.current.mutable
	v.commit = e.current.commit
	absent := false
	if v.deleted {
		old, _ := m.get(t, key, newest)
		absent = old.created || e.knownAbsent(t, key)
	}
	m.put(t, key, v, e.newestView.Load(), absent)
	if !v.deleted && len(e.current.gaps) > 0 {
		e.current.gaps = e.current.gaps.split(key)
	}
}

// knownAbsent reports whether neither the immutable memtable nor the inner engine has key, as far as memory tells. Then its
// deletion need not be flushed. The answer stays true while the mutable memtable is the same.
func (e *Engine) knownAbsent(t tag, key []byte) bool {
	v, ok := e.current.immutable.get(t, key, newest)
	if !ok {
		v, ok = e.getCached(t, key, e.cache.generation)
	}
	return ok && v.deleted
}

// getCached returns the version of a key in a generation of the inner engine, or false if neither cache nor filter knows it. The
// caller must hold mu.
func (e *Engine) getCached(t tag, key []byte, generation uint64) (version, bool) {
	if e.scanOnly.Contains(key) {
		return version{}, false
	}
	if e.filter.absent(t, generation) {
		return version{deleted: true}, true
	}
	return e.cache.get(t, key, generation)
}

func (e *Engine) tag(key []byte) tag { return tag(maphash.Bytes(e.seed, key) >> tagBits) }

func (e *Engine) usable() error {
	if e.closed {
		return engine.ErrClosed
	}
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.failed
}

// Sync implements engine.Engine. The writer stands still meanwhile, so its flushes do not wait for the merges of the inner engine.
func (e *Engine) Sync() error {
	if e.throttler != nil {
		defer e.throttler.Unthrottle()()
	}
	if err := e.waitFlush(); err != nil || e.synced == e.current.commit {
		return err
	}
	e.wanted = e.current.commit
	e.startFlush()
	return e.waitFlush()
}

var _ engine.BackgroundSyncer = (*Engine)(nil)

// StartSync starts to sync all commits so far in the background. The writer must call the returned function between batches
// until it returns true, which means that they are durable, or an error.
func (e *Engine) StartSync() func() (bool, error) {
	target := e.current.commit
	e.wanted = target
	e.background.allowStep()
	return func() (bool, error) {
		switch idle := e.flushDone(); {
		case e.usable() != nil:
			return false, e.usable()
		case e.synced >= target:
			return true, nil
		case idle:
			e.startFlush()
		}
		return false, nil
	}
}

// Exclusive syncs and then calls fn, which may write to the inner engine. After an error the engine must not be used again.
func (e *Engine) Exclusive(fn func() error) error {
	if err := e.Sync(); err != nil {
		return err
	}
	err := fn()
	e.mu.Lock()
	e.cache.reset()
	e.filter.reset()
	e.mu.Unlock()
	e.endWrite(err)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.current.gaps, e.current.mutable = nil, newMemTable(0) // it was empty; readers of the old one add no gaps
	return err
}

// ResetCache syncs, and then forgets all that memory knows of the inner engine. The writer must call it, without an open batch, after the
// contents of the inner engine have changed other than by a flush: for example when its lost ranges were forgotten, and older versions
// are back. If the sync fails, the next call of the writer returns the error.
func (e *Engine) ResetCache() { _ = e.Exclusive(func() error { return nil }) }

// Close implements engine.Engine.
func (e *Engine) Close() error {
	if e.closed {
		return nil
	}
	err := e.Sync()
	_ = e.waitFlush() // Sync has returned its error
	e.closed = true
	e.current.innerView.release()
	if err := errors.Join(err, e.inner.Close()); err != nil {
		return fmt.Errorf("close engine: %w", err)
	}
	return nil
}
