package keys

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// maxViewIdle is how long the view of a stream stays open without a request. Between two pages its node may wait a minute for the
	// client, and another for memory.
	maxViewIdle = 150 * time.Second
	// stalledView is how long a view must have been without a request to lose its memory to a new one. A client that reads 1 MiB a second
	// takes a page in half of that.
	stalledView = 10 * time.Second
	// maxViews bounds the views that a node keeps for the streams of all nodes. More get ErrOverloaded.
	maxViews = 1024
)

var errNoView = errors.New("a node has closed its view of the snapshot: it restarted, its disk is nearly full, or the stream stalled")

// retainer is a view that keeps the memtables of its moment alive after the engine has flushed them. See storage/writeback.
type retainer interface {
	Retained(visit func(id any, bytes int64))
}

// openViews are the views that this node keeps open for streams (S4). The memtables that only they keep alive count in Config.Views.
// While that is full, new views are refused. It can be exceeded by the engine's two memtables, which cost nothing when a view opens.
type openViews struct {
	cfg *Config

	mu    sync.Mutex // guards what follows
	views map[uint64]*openView
	// closedEarly has the last IDs for which close found no view, at most maxViews. If a reader gives up while a node opens its view, the
	// notice may arrive first.
	closedEarly []uint64
	retained    int64     // what counts in Config.Views
	countedAt   time.Time // when that was found
}

type openView struct {
	cancel context.CancelFunc
	memory retainer // nil if the view is none
	used   atomic.Pointer[time.Time]

	mu   sync.Mutex  // guards view; held while it is read
	view engine.View // nil once it is closed
}

// keep takes over a view, also if it fails.
func (o *openViews) keep(id uint64, view engine.View) (err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.cfg.Context.Err() != nil:
		err = router.ErrClosed
	case slices.Contains(o.closedEarly, id):
		err = errNoView
	case len(o.views) >= maxViews || o.views[id] != nil:
		err = fmt.Errorf("%w: a node has too many open snapshots", router.ErrOverloaded)
	case o.count() >= o.cfg.Views.Size():
		o.closeStalled()
		err = fmt.Errorf("%w: open snapshots hold a node's memory: read fewer at a time, or raise --memory-bytes", router.ErrOverloaded)
	default:
		ctx, cancel := context.WithCancel(o.cfg.Context)
		v := &openView{cancel: cancel, view: view}
		v.memory, _ = view.(retainer)
		v.touch()
		o.views[id] = v
		o.cfg.Go(func() { o.watch(ctx, id, v) })
		return nil
	}
	view.Close()
	return err
}

// count updates what the views keep alive, and returns it. mu is held.
func (o *openViews) count() (total int64) {
	seen := make(map[any]bool)
	for _, v := range o.views {
		v.eachRetained(func(id any, bytes int64) {
			if !seen[id] {
				seen[id], total = true, total+bytes
			}
		})
	}
	o.cfg.Views.Add(total - o.retained)
	o.retained, o.countedAt = total, time.Now()
	return total
}

// recount keeps the metric current. Each view calls it every second, and the first of them counts.
func (o *openViews) recount() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if time.Since(o.countedAt) >= time.Second {
		o.count()
	}
}

// closeStalled has the views closed that keep memory alive, and that nobody reads. mu is held.
func (o *openViews) closeStalled() {
	for _, v := range o.views {
		if v.idle() > stalledView {
			v.eachRetained(func(any, int64) { v.cancel() })
		}
	}
}

// watch closes a view at its end, if nobody reads it, or if the disk fills up: the engine cannot reclaim what a view shows.
func (o *openViews) watch(ctx context.Context, id uint64, v *openView) {
	defer v.cancel()
	for range routine.Ticks(ctx, time.Second) {
		if v.idle() > maxViewIdle || o.cfg.DiskUsage() >= worker.Tight {
			break
		}
		o.recount()
	}
	o.mu.Lock()
	delete(o.views, id)
	if o.retained > 0 {
		o.count()
	}
	o.mu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.view.Close()
	v.view = nil
}

func (v *openView) eachRetained(visit func(id any, bytes int64)) {
	if v.memory != nil {
		v.memory.Retained(visit)
	}
}

func (v *openView) touch()              { v.used.Store(new(time.Now())) }
func (v *openView) idle() time.Duration { return time.Since(*v.used.Load()) }

// use calls read with an open view.
func (o *openViews) use(id uint64, read func(engine.View) error) error {
	o.mu.Lock()
	v := o.views[id]
	o.mu.Unlock()
	if v == nil {
		return errNoView
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.view == nil {
		return errNoView
	}
	v.touch()
	return read(v.view)
}

// close has a view closed soon. If there is none yet, keep will refuse it.
func (o *openViews) close(id uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if v := o.views[id]; v != nil {
		v.cancel()
		return
	}
	if len(o.closedEarly) == maxViews {
		o.closedEarly = o.closedEarly[1:]
	}
	o.closedEarly = append(o.closedEarly, id)
}
