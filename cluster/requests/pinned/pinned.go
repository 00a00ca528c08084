// Package pinned keeps views of the engine open between the calls of a reader, which may be on another node: a snapshot stream or a
// backup. The engine cannot reclaim what a view shows, so a view also ends if it is idle, the disk is nearly full, or the node stops.
// It is closed exactly once, and never during a read. A later read gets the reason.
package pinned

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// stalledView is how long a view must have been without a request to lose its memory to a new one. A client that reads 1 MiB a second
	// takes a page in half of that.
	stalledView = 10 * time.Second
	// maxViews bounds the views of a Registry with Config.Memory, and the ended views that any Registry remembers.
	maxViews = 1024
)

// Config describes a Registry. Fields without a default are required.
type Config struct {
	Context   context.Context // ends when the node stops
	Go        func(func())    // runs a goroutine that the node waits for before it closes the engine
	DiskUsage func() worker.DiskUsage
	MaxIdle   time.Duration // how long a view stays open without a read

	// Memory counts the flushed memtables that only the views keep alive. While it is full, new views are refused and stalled ones are
	// closed. It can be exceeded by the engine's two memtables, which cost nothing when a view opens. Default: nothing is counted, and
	// the caller limits the views.
	Memory *budget.Pool

	ErrNoView   error // for a view that is unknown or closed
	ErrIdle     error // for one that was closed after MaxIdle; default: ErrNoView
	ErrDiskFull error // for one that was closed on a nearly full disk; default: ErrNoView
}

// View is an engine.View, or a reader's state that has one.
type View interface{ Close() }

// Registry has the open views of one kind of reader, by IDs that the readers choose. It is safe for concurrent use.
type Registry[V View] struct {
	cfg     Config
	growing chan struct{} // has a token during Grow

	mu        sync.Mutex // guards what follows
	open      map[uint64]*entry[V]
	ended     []ending  // the latest last
	retained  int64     // what counts in Config.Memory
	countedAt time.Time // when that was found
}

type entry[V View] struct {
	view   V
	cancel context.CancelFunc // has the view closed after its present read
	// wanted ends when the reader closes the view, or the node stops.
	wanted  context.Context //nolint:containedctx // the lifetime of the entry
	abandon context.CancelFunc
	used    atomic.Pointer[time.Time]

	// reading has a token while the view is read, and guards closed. It is no mutex, since a read may wait for other nodes.
	reading chan struct{}
	closed  error // the reason; nil while the view is open
}

// ending is why an ID has no view. It holds none of the view's memory.
type ending struct {
	id  uint64
	why error
}

// New returns an empty Registry.
func New[V View](cfg Config) *Registry[V] {
	return &Registry[V]{cfg: cfg, growing: make(chan struct{}, 1), open: make(map[uint64]*entry[V])}
}

// Keep takes over a view, also if it fails. Errors: router.ErrClosed, router.ErrOverloaded, and ErrNoView if Close has come first.
func (r *Registry[V]) Keep(id uint64, view V) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.admit(id); err != nil {
		view.Close()
		return err
	}
	wanted, abandon := context.WithCancel(r.cfg.Context)
	ctx, cancel := context.WithCancel(wanted)
	e := &entry[V]{view: view, cancel: cancel, wanted: wanted, abandon: abandon, reading: make(chan struct{}, 1)}
	e.touch()
	r.open[id] = e
	r.cfg.Go(func() { r.remove(id, e, r.awaitEnd(ctx, e)) })
	return nil
}

// admit returns the error of Keep. mu is held.
func (r *Registry[V]) admit(id uint64) error {
	switch {
	case r.cfg.Context.Err() != nil:
		return router.ErrClosed
	case r.whyEnded(id) != nil:
		return r.cfg.ErrNoView
	case r.cfg.Memory != nil && len(r.open) >= maxViews || r.open[id] != nil:
		return fmt.Errorf("%w: a node has too many open snapshots", router.ErrOverloaded)
	}
	return r.checkMemory()
}

// checkMemory returns router.ErrOverloaded while Config.Memory is full. mu is held.
func (r *Registry[V]) checkMemory() error {
	if r.cfg.Memory != nil && r.count() >= r.cfg.Memory.Size() {
		r.closeStalled()
		return fmt.Errorf("%w: open snapshots hold a node's memory: read fewer at a time, or raise --memory-bytes", router.ErrOverloaded)
	}
	return nil
}

// Len returns the number of open views.
func (r *Registry[V]) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.open)
}

// Use calls read with an open view. Reads of one view take turns, and ctx limits the wait for that.
func (r *Registry[V]) Use(ctx context.Context, id uint64, read func(V) error) error {
	e, err := r.find(id)
	if err != nil {
		return err
	}
	e.touch()
	select {
	case e.reading <- struct{}{}:
		defer func() { <-e.reading }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if e.closed != nil {
		return e.closed
	}
	return read(e.view)
}

// UseUntilClosed is Use for a long read. Its context ends with ErrNoView after Close, and when the node stops. Other reasons to end the
// view wait for the read.
func (r *Registry[V]) UseUntilClosed(ctx context.Context, id uint64, read func(context.Context, V) error) error {
	e, err := r.find(id)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(e.wanted, func() { cancel(r.cfg.ErrNoView) })()
	return r.Use(ctx, id, func(v V) error { return read(ctx, v) })
}

// Grow is Use for a call after which the view retains more. It returns router.ErrOverloaded while Config.Memory is full. Views grow one at
// a time, so only one of them exceeds it.
func (r *Registry[V]) Grow(ctx context.Context, id uint64, grow func(V) error) error {
	select {
	case r.growing <- struct{}{}:
		defer func() { <-r.growing }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	r.mu.Lock()
	err := r.checkMemory()
	r.mu.Unlock()
	if err != nil {
		return err
	}
	return r.Use(ctx, id, grow)
}

func (r *Registry[V]) find(id uint64) (*entry[V], error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e := r.open[id]; e != nil {
		return e, nil
	}
	return nil, cmp.Or(r.whyEnded(id), r.cfg.ErrNoView)
}

// Close has a view closed soon, and does not wait. If there is none yet, Keep will refuse it: a reader may give up while a node opens
// its view.
func (r *Registry[V]) Close(id uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e := r.open[id]; e != nil {
		e.abandon()
		return
	}
	r.noteEnd(id, r.cfg.ErrNoView)
}

// awaitEnd returns when a view must be closed, with ErrIdle, ErrDiskFull or nil.
func (r *Registry[V]) awaitEnd(ctx context.Context, e *entry[V]) error {
	defer e.cancel()
	for range routine.Ticks(ctx, time.Second) {
		switch {
		case e.idle() > r.cfg.MaxIdle:
			return r.cfg.ErrIdle
		case r.cfg.DiskUsage() >= worker.Tight:
			return r.cfg.ErrDiskFull
		}
		r.recount()
	}
	return nil
}

// remove closes a view once its present read has ended.
func (r *Registry[V]) remove(id uint64, e *entry[V], why error) {
	r.mu.Lock()
	delete(r.open, id)
	if why != nil {
		r.noteEnd(id, why)
	}
	if r.retained > 0 {
		r.count()
	}
	r.mu.Unlock()
	e.reading <- struct{}{}
	e.closed = cmp.Or(why, r.cfg.ErrNoView)
	e.view.Close()
	e.abandon()
	<-e.reading
}

// noteEnd remembers why an ID has no view. mu is held.
func (r *Registry[V]) noteEnd(id uint64, why error) {
	if len(r.ended) == maxViews {
		r.ended = r.ended[1:]
	}
	r.ended = append(r.ended, ending{id, why})
}

// whyEnded returns what noteEnd has remembered, or nil. mu is held.
func (r *Registry[V]) whyEnded(id uint64) error {
	if i := slices.IndexFunc(r.ended, func(e ending) bool { return e.id == id }); i >= 0 {
		return r.ended[i].why
	}
	return nil
}

// count updates what the views keep alive, and returns it. mu is held.
func (r *Registry[V]) count() (total int64) {
	seen := make(map[any]bool)
	for _, e := range r.open {
		e.eachRetained(func(id any, bytes int64) {
			if !seen[id] {
				seen[id], total = true, total+bytes
			}
		})
	}
	r.cfg.Memory.Add(total - r.retained)
	r.retained, r.countedAt = total, time.Now()
	return total
}

// recount keeps the metric current. Each view calls it every second, and the first of them counts.
func (r *Registry[V]) recount() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cfg.Memory != nil && time.Since(r.countedAt) >= time.Second {
		r.count()
	}
}

// closeStalled has the views closed that keep memory alive, and that nobody reads. mu is held.
func (r *Registry[V]) closeStalled() {
	for _, e := range r.open {
		if e.idle() > stalledView {
			e.eachRetained(func(any, int64) { e.cancel() })
		}
	}
}

func (e *entry[V]) eachRetained(visit func(id any, bytes int64)) {
	if v, ok := any(e.view).(engine.Retainer); ok {
		v.Retained(visit)
	}
}

func (e *entry[V]) touch()              { e.used.Store(new(time.Now())) }
func (e *entry[V]) idle() time.Duration { return time.Since(*e.used.Load()) }
