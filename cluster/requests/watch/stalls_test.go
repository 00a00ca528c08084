package watch_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/ring"
)

// requestTimeout is the time that a node gives the start of a watch by default.
const requestTimeout = 10 * time.Second

// oldCursor returns a cursor that is two entries behind in partition 0.
func oldCursor(t *testing.T, f *fake) string {
	t.Helper()
	f.commit(0, "k")
	h := f.hub(t, 1, watch.Config{})
	defer h.Close()
	cursor := begin(t, h, "", "").Cursor()
	f.commit(0, "k")
	f.commit(0, "k")
	return cursor
}

func TestTooOldWhileASourceIsMissing(t *testing.T) {
	for name, fault := range map[string]func(*fakeNode){
		"down":       func(n *fakeNode) { n.down = true },
		"no replica": func(n *fakeNode) { n.through[0] = 0 },
	} {
		compact := func(f *fake) {
			f.do(func() {
				f.nodes[1].floor[0], f.nodes[2].floor[0] = 3, 3
				fault(f.nodes[3])
			})
		}
		t.Run(name+", at the start", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(1, 1, 2, 3)
				cursor := oldCursor(t, f)
				compact(f)
				h := f.hub(t, 1, watch.Config{})
				defer h.Close()
				for _, limit := range []time.Duration{requestTimeout, time.Second} { // the second client need not wait again
					ctx, cancel := context.WithTimeout(t.Context(), limit)
					if _, err := h.Open(ctx, watch.Request{Cursor: cursor}); !errors.Is(err, watch.ErrTooOld) {
						t.Errorf("within %v: %v, want ErrTooOld", limit, err)
					}
					cancel()
				}
			})
		})
		t.Run(name+", while it catches up", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(1, 1, 2, 3)
				cursor := oldCursor(t, f)
				h := f.hub(t, 1, watch.Config{})
				defer h.Close()
				w := begin(t, h, "", cursor)
				defer w.Close()
				compact(f)
				if e, err := w.Next(t.Context(), requestTimeout); !errors.Is(err, watch.ErrLagged) {
					t.Errorf("got %v, %v; want ErrLagged", e, err)
				}
			})
		})
	}
}

// Without any source nobody knows whether the changes are kept.
func TestNotTooOldWhileAllSourcesAreDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(1, 1, 2)
		cursor := oldCursor(t, f)
		f.do(func() { f.nodes[1].down, f.nodes[2].down = true, true })
		h := f.hub(t, 1, watch.Config{})
		defer h.Close()
		time.AfterFunc(time.Minute, func() { f.do(func() { f.nodes[2].down = false }) })
		w := begin(t, h, "", cursor)
		defer w.Close()
		wantEvents(t, drain(t, w), "0.2.0", "0.3.0")
	})
}

// severable is a node that can be cut off from its cluster.
type severable struct {
	view
	cut *atomic.Bool
}

var errCut = errors.New("cut off")

func (s severable) CutOff() error {
	if s.cut.Load() {
		return errCut
	}
	return nil
}

func (s severable) CutOffFrom(ring.PartitionID) error { return s.CutOff() }

func (s severable) PartitionIndex(ctx context.Context, p ring.PartitionID) (uint64, error) {
	if err := s.CutOff(); err != nil {
		return 0, err
	}
	return s.view.PartitionIndex(ctx, p)
}

func (s severable) AppliedIndexes(ctx context.Context) ([]uint64, error) {
	if err := s.CutOff(); err != nil {
		return nil, err
	}
	return s.view.AppliedIndexes(ctx)
}

func TestCutOffNodeEndsAndRefusesWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(1, 1)
		var cut atomic.Bool
		h := watch.New(watch.Config{Cluster: severable{view{f, 1}, &cut}})
		defer h.Close()
		w := begin(t, h, "", "")
		defer w.Close()
		for range 3 { // elections
			for _, leaderless := range []bool{true, false} {
				cut.Store(leaderless)
				if e, err := w.Next(t.Context(), 3*time.Second); e != nil || err != nil {
					t.Fatalf("a short time without leaders: %v, %v", e, err)
				}
			}
		}

		cut.Store(true)
		if _, err := h.Open(t.Context(), watch.Request{Cursor: w.Cursor()}); !errors.Is(err, errCut) {
			t.Errorf("resumed while the feed runs: %v", err)
		}
		if e, err := w.Next(t.Context(), 7*time.Second); !errors.Is(err, watch.ErrClosed) {
			t.Fatalf("got %v, %v; want ErrClosed", e, err)
		}
		if _, err := h.Open(t.Context(), watch.Request{Cursor: w.Cursor()}); !errors.Is(err, errCut) {
			t.Errorf("resumed afterwards: %v", err)
		}

		f.commit(0, "k")
		cut.Store(false)
		resumed := begin(t, h, "", w.Cursor())
		defer resumed.Close()
		wantEvents(t, drain(t, resumed), "0.1.0")
	})
}
