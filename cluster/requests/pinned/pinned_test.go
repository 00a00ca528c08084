package pinned

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/storage/writeback"
)

const maxViewIdle = time.Minute

var errNoView, errIdle, errDiskFull = errors.New("no view"), errors.New("idle"), errors.New("disk full")

type views = Registry[engine.View]

func newViews(ctx context.Context, tasks *sync.WaitGroup, disk worker.DiskUsage, pool *budget.Pool) *views {
	return New[engine.View](Config{
		Context: ctx, Go: tasks.Go, DiskUsage: func() worker.DiskUsage { return disk }, MaxIdle: maxViewIdle, Memory: pool,
		ErrNoView: errNoView, ErrIdle: errIdle, ErrDiskFull: errDiskFull,
	})
}

// endingView notes when it is closed.
type endingView struct {
	engine.View
	closed time.Time
}

func (v *endingView) Close() { v.closed = time.Now() }

func TestViewsEnd(t *testing.T) {
	readLater := func(o *views) {
		time.Sleep(maxViewIdle - 2*time.Second)
		_ = o.Use(o.cfg.Context, 1, func(engine.View) error { return nil })
	}
	for name, c := range map[string]struct {
		before, after func(*views) // keep
		disk          worker.DiskUsage
		want          time.Duration
		why           error // default: errNoView
	}{
		"closed":                   {after: func(o *views) { o.Close(1) }},
		"the close overtakes keep": {before: func(o *views) { o.Close(1); o.Close(2) }},
		"another one is closed":    {before: func(o *views) { o.Close(2) }, want: maxViewIdle + time.Second, why: errIdle},
		"nearly full disk":         {disk: worker.Tight, want: time.Second, why: errDiskFull},
		"a read delays the end":    {after: readLater, want: 2*maxViewIdle - time.Second, why: errIdle},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var tasks sync.WaitGroup
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				o := newViews(ctx, &tasks, c.disk, budget.NewPool(1))
				view, began := new(endingView), time.Now()
				if c.before != nil {
					c.before(o)
				}
				if err := o.Keep(1, view); err == nil && c.after != nil {
					c.after(o)
				}
				tasks.Wait()
				if err := o.Use(ctx, 1, nil); !errors.Is(err, cmp.Or(c.why, errNoView)) || view.closed.Sub(began) != c.want {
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
		o := newViews(ctx, &tasks, worker.Normal, pool)
		open := func(ids ...uint64) (err error) { // they share a memtable
			b := e.Batch()
			for i := range byte(32) {
				err = errors.Join(err, b.Set([]byte{'k', 'e', 'y', i}, make([]byte, 31<<10)))
			}
			err = errors.Join(err, b.Commit())
			for _, id := range ids {
				err = errors.Join(err, o.Keep(id, e.View()))
			}
			return errors.Join(err, e.Sync())
		}
		read := func(id uint64) error { return o.Use(ctx, id, func(engine.View) error { return nil }) }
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

func TestOnlyAPoolLimitsTheViews(t *testing.T) {
	for name, c := range map[string]struct {
		pool *budget.Pool
		want error
	}{"snapshots": {budget.NewPool(1), router.ErrOverloaded}, "backups": {}} {
		synctest.Test(t, func(t *testing.T) {
			var tasks sync.WaitGroup
			ctx, stop := context.WithTimeout(t.Context(), 3*time.Second)
			defer stop()
			o := newViews(ctx, &tasks, worker.Normal, c.pool)
			all := make([]endingView, maxViews+2)
			for id := range uint64(maxViews) {
				if err := o.Keep(id, &all[id]); err != nil {
					t.Fatalf("%s: view %d: %v", name, id, err)
				}
			}
			if err := o.Keep(maxViews, &all[maxViews]); !errors.Is(err, c.want) {
				t.Errorf("%s: one more view gets %v, want %v", name, err, c.want)
			}
			tasks.Wait()
			if err := o.Keep(maxViews+1, &all[maxViews+1]); !errors.Is(err, router.ErrClosed) {
				t.Errorf("%s: after the stop: %v", name, err)
			}
			if id := slices.IndexFunc(all, func(v endingView) bool { return v.closed.IsZero() }); id >= 0 {
				t.Errorf("%s: view %d stays open", name, id)
			}
		})
	}
}

func TestReadExcludesOtherReadsAndTheClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tasks sync.WaitGroup
		o, view, began := newViews(t.Context(), &tasks, worker.Normal, nil), new(endingView), time.Now()
		if err := o.Keep(1, view); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := o.Use(ctx, 1, func(engine.View) error {
			second := o.Use(ctx, 1, func(engine.View) error { return nil })
			o.Close(1)
			time.Sleep(time.Second)
			return second
		})
		tasks.Wait()
		if !errors.Is(err, context.DeadlineExceeded) || view.closed.Sub(began) != 2*time.Second {
			t.Errorf("the second read gets %v; the view is closed after %v", err, view.closed.Sub(began))
		}
	})
}

// A nearly full disk must not end a total, or a count could never finish there.
func TestOnlyItsReaderEndsALongRead(t *testing.T) {
	for closes, want := range map[bool]error{true: errNoView, false: context.DeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			var tasks sync.WaitGroup
			o, v := newViews(t.Context(), &tasks, worker.Tight, nil), new(endingView)
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			err := errors.Join(o.Keep(1, v), o.UseUntilClosed(ctx, 1, func(ctx context.Context, _ engine.View) error {
				if closes {
					o.Close(1)
				}
				<-ctx.Done()
				return context.Cause(ctx)
			}))
			ended := time.Now()
			if tasks.Wait(); !errors.Is(err, want) || !v.closed.Equal(ended) {
				t.Errorf("the read has ended at %v with %v, want %v; the view was closed at %v", ended, err, want, v.closed)
			}
		})
	}
}
