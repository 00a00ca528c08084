package keys

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/storage/writeback"
)

// endingView notes when it is closed.
type endingView struct {
	engine.View
	closed time.Time
}

func (v *endingView) Close() { v.closed = time.Now() }

func TestViewsEnd(t *testing.T) {
	for name, c := range map[string]struct {
		before, after func(*openViews) // keep
		disk          worker.DiskUsage
		want          time.Duration
	}{
		"closed":                   {after: func(o *openViews) { o.close(1) }},
		"the close overtakes keep": {before: func(o *openViews) { o.close(1); o.close(2) }},
		"another one is closed":    {before: func(o *openViews) { o.close(2) }, want: maxViewIdle + time.Second},
		"nearly full disk":         {disk: worker.Tight, want: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var tasks sync.WaitGroup
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				cfg := &Config{Context: ctx, Go: tasks.Go, DiskUsage: func() worker.DiskUsage { return c.disk }, Views: budget.NewPool(1)}
				o := &openViews{cfg: cfg, views: map[uint64]*openView{}}
				view, began := new(endingView), time.Now()
				if c.before != nil {
					c.before(o)
				}
				if err := o.keep(1, view); err == nil && c.after != nil {
					c.after(o)
				}
				tasks.Wait()
				if err := o.use(1, nil); !errors.Is(err, errNoView) || view.closed.Sub(began) != c.want {
					t.Errorf("closed after %v, want %v; a read gets %v", view.closed.Sub(began), c.want, err)
				}
			})
		})
	}
}

// Each view keeps a flushed memtable of 1 MiB alive, and the pool has room for three.
func TestViewsKeepLittleMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const mib = 1 << 20
		var tasks sync.WaitGroup
		ctx, cancel := context.WithCancel(t.Context())
		e, pool := writeback.New(memdb.New()), budget.NewPool(3*mib)
		o := &openViews{cfg: &Config{Context: ctx, Go: tasks.Go, DiskUsage: func() (none worker.DiskUsage) { return none }, Views: pool}, views: map[uint64]*openView{}}
		open := func(ids ...uint64) (err error) { // they share a memtable
			b := e.Batch()
			for i := range byte(32) {
				err = errors.Join(err, b.Set([]byte{'k', 'e', 'y', i}, make([]byte, 31<<10)))
			}
			err = errors.Join(err, b.Commit())
			for _, id := range ids {
				err = errors.Join(err, o.keep(id, e.View()))
			}
			return errors.Join(err, e.Sync())
		}
		read := func(id uint64) error { return o.use(id, func(engine.View) error { return nil }) }
		if err := errors.Join(open(1, 11, 12, 13), open(2), open(3)); err != nil {
			t.Error(err)
		}
		if err := open(4); !errors.Is(err, router.ErrOverloaded) || pool.Used()/mib != 3 {
			t.Errorf("a view of a fourth memtable gets %v, while %d bytes count", err, pool.Used())
		}
		time.Sleep(stalledView + time.Second)
		if err := read(2); err != nil {
			t.Errorf("a view was closed though no other one wanted its memory: %v", err)
		}
		_ = open(5) // it has the stalled ones closed
		synctest.Wait()
		if err := errors.Join(read(2), open(6)); err != nil || !errors.Is(read(1), errNoView) {
			t.Errorf("the view that is read, and a new one: %v; a stalled one: %v", err, read(1))
		}
		cancel()
		tasks.Wait()
		if err := e.Close(); err != nil || pool.Used() != 0 {
			t.Errorf("%v; %d bytes stay taken", err, pool.Used())
		}
	})
}
