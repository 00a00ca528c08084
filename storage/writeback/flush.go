package writeback

import (
	"fmt"
	"runtime"

	"github.com/ringkv/ringkv/storage/engine"
)

// flush writes a memtable to the inner engine. One flush runs at a time, in a goroutine that startFlush starts and waitFlush waits
// for. In an engine of NewStepped, Step and waitFlush run its steps.
type flush struct {
	table   *memTable
	through uint64 // number of the last commit in the memtable or before it
	sync    bool   // the inner engine is synced as well
	stage   stage
	err     error
	done    chan struct{} // closed at the end; only then the writer may read stage and err
}

// stage is the progress of a flush.
type stage uint8

const (
	started stage = iota // the commits are in memory only
	written              // the inner engine has them, not synced
	done                 // written, and synced if required; or failed
)

// startFlush makes the mutable memtable immutable and starts to flush it. No flush may be running.
//
// Whichever flush comes next does a sync that was asked for. Under heavy writes, commits start each flush as soon as the last one ends. A
// sync that waited for a flush of its own would never run, and the raft log would keep every entry.
func (e *Engine) startFlush() {
	f := &flush{through: e.current.commit, sync: e.synced < e.wanted, done: make(chan struct{})}
	e.mu.Lock()
	e.current.immutable, e.current.mutable = e.current.mutable, newMemTable(len(e.current.mutable.keys))
	f.table = e.current.immutable
	e.current.gaps = e.current.gaps.recent(e.cache.generation)
	e.mu.Unlock()
	e.flush = f
	if e.onFlush != nil {
		e.onFlush()
		return
	}
	go func() {
		for e.stepFlush(f) {
		}
	}()
}

// stepFlush runs the next step of a flush and reports whether there is another one.
func (e *Engine) stepFlush(f *flush) bool {
	switch f.stage {
	case started:
		if f.err = e.writeInner(f.table); f.err == nil && f.sync {
			f.stage = written
			return true
		}
	case written:
		f.err = e.inner.Sync()
	case done:
		panic("writeback: the flush is done")
	}
	f.stage = done
	close(f.done)
	return false
}

// Step runs the next step of the current flush, if there is one: it writes the batch, or syncs. It reports whether another step is
// left. If the step fails, the next call of the writer returns the error. Only engines of NewStepped allow Step.
func (e *Engine) Step() bool {
	if e.onFlush == nil {
		panic("writeback: Step of an engine that is not from NewStepped")
	}
	f := e.flush
	return f != nil && f.stage != done && e.stepFlush(f)
}

// writeInner writes a memtable to the inner engine, where readers find its contents from then on.
func (e *Engine) writeInner(m *memTable) error {
	err := m.writeTo(e.inner)
	if err == nil {
		e.updateCache(m)
	}
	e.endWrite(err)
	if err == nil {
		err = e.fillFilter()
	}
	return err
}

// updatedAtOnce is the number of cache entries that are updated while readers and the writer wait for the lock. That takes some
// microseconds, or about a millisecond if a shard of a large index doubles.
const updatedAtOnce = 32

// updateCache updates the cache and the filter to the new contents of the inner engine. The new generation keeps readers from adding
// older values to the cache meanwhile.
func (e *Engine) updateCache(m *memTable) {
	e.mu.Lock()
	e.cache.generation++
	e.mu.Unlock()
	entries := make([]entry, 0, updatedAtOnce)
	update := func() {
		e.mu.Lock()
		for _, c := range entries {
			e.cache.index.warm(c.tag())
			if !c.deleted() {
				e.filter.add(c.tag())
			}
		}
		for _, c := range entries {
			e.cache.update(c)
		}
		e.mu.Unlock()
		entries = entries[:0]
		runtime.Gosched() // lets waiting readers have the lock
	}
	_ = m.each(func(c entry) error {
		if c.deleted() && c.created() || e.scanOnly.Contains(c.key()) {
			return nil // it was not written, or is not cached
		}
		if entries = append(entries, c); len(entries) == updatedAtOnce {
			update()
		}
		return nil
	})
	update()
}

// endWrite ends a write to the inner engine. New readers use its new contents, or everything but reads fails if err is not nil.
func (e *Engine) endWrite(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if err != nil {
		e.failed = fmt.Errorf("flush memtable: %w: %w", engine.ErrFailed, err)
		return
	}
	e.current.innerView.release()
	e.current.innerView, e.current.immutable = newInnerView(e.inner, e.cache.generation), nil
}

// flushDone reports whether a new flush may start, and records the result of the last one. After a failed flush it returns
// false: the inner engine must not be used again.
func (e *Engine) flushDone() bool {
	f := e.flush
	if f == nil {
		return true
	}
	select {
	case <-f.done:
	default:
		return false
	}
	e.flush = nil
	switch {
	case f.err != nil:
		e.endWrite(f.err)
	case f.sync:
		e.synced = f.through
	}
	return f.err == nil
}

// waitFlush waits for the current flush, if there is one.
func (e *Engine) waitFlush() error {
	if f := e.flush; f != nil {
		if e.onFlush != nil {
			for e.Step() {
			}
		}
		<-f.done
		e.flushDone()
	}
	return e.usable()
}
