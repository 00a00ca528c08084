package keys

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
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
	// maxViews bounds the views that a node keeps for the streams of all nodes. More get ErrOverloaded.
	maxViews = 1024
)

var errNoView = errors.New("a node has closed its view of the snapshot: it restarted, its disk is nearly full, or the stream stalled")

// openViews are the views that this node keeps open for streams (S4).
type openViews struct {
	cfg *Config

	mu    sync.Mutex // guards what follows
	views map[uint64]*openView
	// closedEarly has the last IDs for which close found no view, at most maxViews. If a reader gives up while a node opens its view, the
	// notice may arrive first.
	closedEarly []uint64
}

type openView struct {
	cancel context.CancelFunc

	mu   sync.Mutex  // guards what follows; held while the view is read
	view engine.View // nil once it is closed
	used time.Time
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
	default:
		ctx, cancel := context.WithCancel(o.cfg.Context)
		v := &openView{cancel: cancel, view: view, used: time.Now()}
		o.views[id] = v
		o.cfg.Go(func() { o.watch(ctx, id, v) })
		return nil
	}
	view.Close()
	return err
}

// watch closes a view at its end, if nobody reads it, or if the disk fills up: the engine cannot reclaim what a view shows.
func (o *openViews) watch(ctx context.Context, id uint64, v *openView) {
	defer v.cancel()
	for range routine.Ticks(ctx, time.Second) {
		if v.idle() > maxViewIdle || o.cfg.DiskUsage() >= worker.Tight {
			break
		}
	}
	o.mu.Lock()
	delete(o.views, id)
	o.mu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.view.Close()
	v.view = nil
}

func (v *openView) idle() time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	return time.Since(v.used)
}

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
	v.used = time.Now()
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
