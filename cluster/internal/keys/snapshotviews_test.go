package keys

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/storage/engine"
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
				o := &openViews{cfg: &Config{Context: ctx, Go: tasks.Go, DiskUsage: func() worker.DiskUsage { return c.disk }}, views: map[uint64]*openView{}}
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
