package watch_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
)

func begin(t *testing.T, h *watch.Hub, prefix, cursor string) *watch.Watcher {
	t.Helper()
	w, err := h.Open(t.Context(), watch.Request{Prefix: []byte(prefix), Cursor: cursor})
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// drain reads until there is no event for a minute of virtual time.
func drain(t *testing.T, w *watch.Watcher) []string {
	t.Helper()
	var got []string
	for {
		e, err := w.Next(t.Context(), time.Minute)
		if err != nil {
			t.Fatalf("after %q: %v", got, err)
		}
		if e == nil {
			return got
		}
		got = append(got, string(e.Value))
	}
}

func wantEvents(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNewWatchStartsNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(2, 1)
		h := f.hub(t, 1, watch.Config{})
		defer h.Close()
		f.commit(0, "a")
		w := begin(t, h, "a", "")
		defer w.Close()
		f.commit(0, "a", "b", "ab")
		synctest.Wait() // partitions are not ordered among each other
		f.commit(1, "b")
		f.commit(1, "abc")
		wantEvents(t, drain(t, w), "0.2.0", "0.2.2", "1.2.0")
	})
}

// The first cursor of a new watcher is not before its first event.
func TestFirstCursor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(1, 1)
		h := f.hub(t, 1, watch.Config{})
		defer h.Close()
		f.commit(0, "k")
		first := begin(t, h, "", "")
		defer first.Close()
		f.indexDelay = time.Second
		time.AfterFunc(f.indexDelay/2, func() { f.commit(0, "k") })
		w := begin(t, h, "", "")
		defer w.Close()
		again := begin(t, h, "", w.Cursor())
		defer again.Close()
		f.commit(0, "k")
		wantEvents(t, drain(t, w), "0.3.0")
		wantEvents(t, drain(t, again), "0.3.0")
	})
}

// The cursor of a watcher without events advances with changes of other keys, so that it does not become too old.
func TestIdleCursorAdvances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(2, 1)
		h := f.hub(t, 1, watch.Config{})
		defer h.Close()
		f.commit(0, "k")
		quiet, busy := begin(t, h, "q", ""), begin(t, h, "b", "")
		defer quiet.Close()
		defer busy.Close()
		for range 5 {
			f.commit(0, "k")
			f.commit(1, "b")
		}
		wantEvents(t, drain(t, quiet))
		wantEvents(t, drain(t, busy), "1.1.0", "1.2.0", "1.3.0", "1.4.0", "1.5.0")
		f.do(func() { f.nodes[1].floor = []uint64{6, 5} })
		for prefix, w := range map[string]*watch.Watcher{"q": quiet, "b": busy} {
			again := begin(t, h, prefix, w.Cursor())
			wantEvents(t, drain(t, again))
			again.Close()
		}
	})
}

// A watch resumed within a transaction returns exactly the remaining events, on any node.
func TestResumeWithinTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(2, 1, 2)
		h1, h2 := f.hub(t, 1, watch.Config{}), f.hub(t, 2, watch.Config{})
		defer h1.Close()
		defer h2.Close()
		w := begin(t, h1, "", "")
		defer w.Close()
		f.commit(0, "x", "y", "z")
		synctest.Wait()
		f.commit(1, "u", "v")
		all := []string{"0.1.0", "0.1.1", "0.1.2", "1.1.0", "1.1.1"}
		for i := range all {
			e, err := w.Next(t.Context(), time.Minute)
			if err != nil || string(e.Value) != all[i] {
				t.Fatalf("event %d: %v, %v", i, e, err)
			}
			again := begin(t, h2, "", w.Cursor())
			wantEvents(t, drain(t, again), all[i+1:]...)
			again.Close()
		}
	})
}

// A node that lags behind the cursor repeats no event.
func TestCursorAheadOfNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(1, 1, 2)
		h1, h2 := f.hub(t, 1, watch.Config{}), f.hub(t, 2, watch.Config{})
		defer h1.Close()
		defer h2.Close()
		f.commit(0, "a")
		stale := begin(t, h2, "", "") // keeps node 2's feed open
		defer stale.Close()
		w := begin(t, h1, "", "")
		defer w.Close()
		f.do(func() { f.nodes[2].through[0] = 1; f.nodes[2].floor[0] = 0 })
		f.do(func() { f.nodes[2].down = true })
		f.do(func() { f.nodes[2].through[0] = 0 }) // node 2 reads from node 1 instead
		f.do(func() { f.nodes[2].through[0] = 1; f.nodes[2].down = false })
		f.commit(0, "b", "c")
		f.do(func() { f.nodes[2].through[0] = 1 })
		if e, err := w.Next(t.Context(), time.Minute); err != nil || string(e.Value) != "0.2.0" {
			t.Fatalf("%v, %v", e, err)
		}
		again := begin(t, h2, "", w.Cursor())
		defer again.Close()
		f.do(func() { f.nodes[2].through[0] = 2 })
		wantEvents(t, drain(t, again), "0.2.1")
		wantEvents(t, drain(t, stale), "0.2.0", "0.2.1")
	})
}

func TestSlowWatcherIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(1, 1)
		h := f.hub(t, 1, watch.Config{QueueEvents: 10})
		defer h.Close()
		slow, quick := begin(t, h, "", ""), begin(t, h, "", "")
		defer slow.Close()
		defer quick.Close()
		var want []string
		for i := range 30 {
			f.commit(0, "k")
			want = append(want, fmt.Sprintf("0.%d.0", i+1))
			if i < 3 {
				wantEvents(t, drain(t, slow), want[i])
			}
			wantEvents(t, drain(t, quick), want[i])
		}
		if _, err := slow.Next(t.Context(), time.Minute); !errors.Is(err, watch.ErrLagged) {
			t.Fatalf("slow reader: %v, want ErrLagged", err)
		}
		again := begin(t, h, "", slow.Cursor())
		defer again.Close()
		wantEvents(t, drain(t, again), want[3:]...)
		if st := h.Stats(); st.Lagged != 1 || st.QueuedBytes != 0 {
			t.Errorf("stats %+v", st)
		}
	})
}

// The changes of one entry may exceed the queue's limit.
func TestLargeTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(1, 1)
		h := f.hub(t, 1, watch.Config{QueueEvents: 10, QueueBytes: 100, Memory: budget.NewPool(100)})
		defer h.Close()
		w := begin(t, h, "", "")
		defer w.Close()
		f.commit(0, slices.Repeat([]string{"k"}, 1000)...)
		if got := drain(t, w); len(got) != 1000 {
			t.Errorf("%d events", len(got))
		}
	})
}

func TestTotalQueueLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(1, 1)
		h := f.hub(t, 1, watch.Config{Memory: budget.NewPool(10_000)})
		defer h.Close()
		f.commit(0, "k") // creates the replica
		var ws []*watch.Watcher
		for i := range 50 {
			w := begin(t, h, fmt.Sprint(i, "/"), "")
			defer w.Close()
			ws = append(ws, w)
		}
		for range 10 {
			for i := range ws {
				f.commit(0, fmt.Sprint(i, "/k"))
			}
			synctest.Wait()
			if held := h.Stats().QueuedBytes; held > 10_000+200*int64(len(ws)) {
				t.Fatalf("%d bytes are held", held)
			}
		}
		if h.Stats().Lagged == 0 {
			t.Errorf("no watcher was closed: %+v", h.Stats())
		}
	})
}

func TestTooOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(2, 1, 2)
		h := f.hub(t, 1, watch.Config{})
		defer h.Close()
		w := begin(t, h, "", "")
		cursor := w.Cursor()
		w.Close()
		for range 5 {
			f.commit(0, "k")
		}
		f.do(func() { f.nodes[1].floor[0] = 3 })
		w = begin(t, h, "", cursor) // node 2 still has the changes
		if got := drain(t, w); len(got) != 5 {
			t.Errorf("got %q", got)
		}
		w.Close()
		f.do(func() { f.nodes[2].floor[0] = 1 })
		if _, err := h.Open(t.Context(), watch.Request{Cursor: cursor}); !errors.Is(err, watch.ErrTooOld) {
			t.Errorf("got %v, want ErrTooOld", err)
		}
		if got := h.Stats().Resumed; got != 1 {
			t.Errorf("%d watches were resumed, not 1: the other could not begin", got)
		}
	})
}

// A cursor is not too old if one node has compacted the changes but the other is down. The watch starts when that node is back.
func TestWaitForUnavailableSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(2, 1, 2, 3)
		before := f.hub(t, 1, watch.Config{})
		w := begin(t, before, "", "")
		cursor := w.Cursor()
		before.Close()
		f.commit(0, "k")
		f.commit(0, "k")
		f.do(func() {
			f.nodes[1].floor[0], f.nodes[2].floor[0] = 2, 2
			f.nodes[3].down = true
		})
		h := f.hub(t, 1, watch.Config{})
		defer h.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := h.Open(ctx, watch.Request{Cursor: cursor}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want DeadlineExceeded", err)
		}
		back := time.AfterFunc(2*time.Second, func() { f.do(func() { f.nodes[3].down = false }) })
		defer back.Stop()
		w = begin(t, h, "", cursor)
		wantEvents(t, drain(t, w), "0.1.0", "0.2.0")
		w.Close()
		f.do(func() { f.nodes[3].floor[0] = 1 })
		if _, err := h.Open(t.Context(), watch.Request{Cursor: cursor}); !errors.Is(err, watch.ErrTooOld) {
			t.Errorf("compacted on all nodes: %v, want ErrTooOld", err)
		}
	})
}

// While a resumed watcher waits for an unavailable partition, Next returns the events of others, and then nil after each wait.
func TestNextReturnsDuringCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(2, 1, 2)
		before := f.hub(t, 1, watch.Config{})
		w := begin(t, before, "", "")
		cursor := w.Cursor()
		before.Close()
		f.commit(0, "k")
		f.commit(1, "k")
		f.do(func() { f.nodes[1].through[1] = 0 })
		h := f.hub(t, 1, watch.Config{})
		defer h.Close()
		w = begin(t, h, "", cursor)
		f.do(func() { f.nodes[2].down = true })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if e, err := w.Next(ctx, time.Second); err != nil || e == nil || string(e.Value) != "0.1.0" {
			t.Fatalf("got %v, %v, want what the other partition has", e, err)
		}
		for _, wait := range []time.Duration{0, 10 * time.Second} {
			begun := time.Now()
			if e, err := w.Next(ctx, wait); e != nil || err != nil || time.Since(begun) > wait {
				t.Fatalf("got %v, %v after %v, want nothing within %v", e, err, time.Since(begun), wait)
			}
		}
		f.do(func() { f.nodes[2].down = false })
		wantEvents(t, drain(t, w), "1.1.0")
	})
}

// If all sources compact changes before the feed has read them, watchers are closed with ErrLagged.
func TestFeedMissesChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(1, 1)
		h := f.hub(t, 1, watch.Config{})
		defer h.Close()
		f.commit(0, "k")
		w := begin(t, h, "", "")
		defer w.Close()
		f.do(func() { f.nodes[1].down = true })
		f.commit(0, "k")
		f.commit(0, "k")
		f.do(func() { f.nodes[1].down, f.nodes[1].floor[0] = false, 2 })
		if _, err := w.Next(t.Context(), time.Hour); !errors.Is(err, watch.ErrLagged) {
			t.Fatalf("got %v, want ErrLagged", err)
		}
		if _, err := h.Open(t.Context(), watch.Request{Cursor: w.Cursor()}); !errors.Is(err, watch.ErrTooOld) {
			t.Errorf("resume: %v, want ErrTooOld", err)
		}
		again := begin(t, h, "", "")
		defer again.Close()
		f.commit(0, "k")
		wantEvents(t, drain(t, again), "0.4.0")
	})
}

func TestBadCursors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, other := newFake(2, 1), newFake(2, 1)
		other.id = "d"
		h, o, wide := f.hub(t, 1, watch.Config{}), other.hub(t, 1, watch.Config{}), newFake(4, 1).hub(t, 1, watch.Config{})
		defer h.Close()
		defer o.Close()
		defer wide.Close()
		f.commit(0, "k")
		w := begin(t, h, "a", "")
		good := w.Cursor()
		w.Close()
		f.do(func() { f.parts[0] = nil; f.nodes[1].through[0] = 0 }) // restored from older data
		back := f.hub(t, 1, watch.Config{})
		defer back.Close()
		for name, try := range map[string]func() (*watch.Watcher, error){
			"another prefix, cluster": func() (*watch.Watcher, error) {
				return o.Open(t.Context(), watch.Request{Prefix: []byte("b"), Cursor: good})
			},
			"another prefix": func() (*watch.Watcher, error) {
				return h.Open(t.Context(), watch.Request{Prefix: []byte("b"), Cursor: good})
			},
			"other partitions": func() (*watch.Watcher, error) {
				return wide.Open(t.Context(), watch.Request{Prefix: []byte("a"), Cursor: good})
			},
			"cut": func() (*watch.Watcher, error) {
				return h.Open(t.Context(), watch.Request{Prefix: []byte("a"), Cursor: good[:len(good)-1]})
			},
			"no base64": func() (*watch.Watcher, error) {
				return h.Open(t.Context(), watch.Request{Prefix: []byte("a"), Cursor: "§"})
			},
			"much too long": func() (*watch.Watcher, error) {
				return h.Open(t.Context(), watch.Request{Prefix: []byte("a"), Cursor: strings.Repeat("A", 1<<20)})
			},
			"another letter in the midst": func() (*watch.Watcher, error) {
				return h.Open(t.Context(), watch.Request{Prefix: []byte("a"), Cursor: good[:9] + "_" + good[10:]})
			},
		} {
			if _, err := try(); !errors.Is(err, watch.ErrBadCursor) {
				t.Errorf("%s: %v, want ErrBadCursor", name, err)
			}
		}
		for name, hub := range map[string]*watch.Hub{"another cluster": o, "the future": back} {
			if _, err := hub.Open(t.Context(), watch.Request{Prefix: []byte("a"), Cursor: good}); !errors.Is(err, watch.ErrTooOld) {
				t.Errorf("cursor of %s: %v, want ErrTooOld", name, err)
			}
		}
		if n := h.Stats().Watchers; n != 0 {
			t.Errorf("%d watchers are left", n)
		}
	})
}

func TestLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(1, 1)
		h := f.hub(t, 1, watch.Config{MaxWatchers: 2, MaxCatchUps: 1})
		defer h.Close()
		w := begin(t, h, "", "")
		cursor := w.Cursor()
		f.commit(0, "k")
		second := begin(t, h, "", cursor) // has not caught up
		var limit *watch.LimitError
		if _, err := h.Open(t.Context(), watch.Request{}); !errors.As(err, &limit) || limit.Limit != 2 {
			t.Errorf("third watcher: %v", err)
		}
		w.Close()
		if _, err := h.Open(t.Context(), watch.Request{Cursor: cursor}); !errors.As(err, &limit) || limit.Limit != 1 {
			t.Errorf("second to catch up: %v", err)
		}
		wantEvents(t, drain(t, second), "0.1.0")
		third := begin(t, h, "", cursor)
		third.Close()
		second.Close()
	})
}

func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(1, 1)
		h := f.hub(t, 1, watch.Config{})
		w := begin(t, h, "", "")
		h.Close()
		if _, err := w.Next(t.Context(), time.Hour); !errors.Is(err, watch.ErrClosed) {
			t.Errorf("got %v, want ErrClosed", err)
		}
		w.Close()
		if _, err := h.Open(t.Context(), watch.Request{}); !errors.Is(err, watch.ErrClosed) {
			t.Errorf("got %v, want ErrClosed", err)
		}
	})
}

// Watchers are resumed again and again on three nodes that lag, fail, and lose and regain replicas, while keys change. Each
// sequence of watchers sees every change under its prefix once, in order.
func TestExactlyOnce(t *testing.T) {
	for s := range seed.Series(t, tier.Pick(15, 60)) {
		t.Run(fmt.Sprint(s), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { wander(t, rand.New(rand.NewPCG(s, 1))) })
		})
	}
}

const wanderSteps = 150

func wander(t *testing.T, rnd *rand.Rand) {
	const partitions = 3
	f := newFake(partitions, 1, 2, 3)
	hubs := make([]*watch.Hub, 3)
	for i := range hubs {
		hubs[i] = f.hub(t, ring.NodeID(i+1), watch.Config{QueueEvents: 5, IdleTimeout: time.Duration(1+rnd.IntN(20)) * 100 * time.Millisecond})
		defer hubs[i].Close()
	}
	var chains []*chain
	for _, prefix := range []string{"", "a", "ab", "b"} {
		c := &chain{f: f, hubs: hubs, prefix: prefix, got: make([][]string, partitions), rnd: rand.New(rand.NewPCG(rnd.Uint64(), 2)), stop: make(chan struct{}), done: make(chan struct{})}
		c.start(t)
		chains = append(chains, c)
	}
	for range wanderSteps {
		disturb(f, rnd)
		time.Sleep(time.Duration(rnd.IntN(60)) * time.Millisecond) // virtual time: lets the others run
	}
	f.do(func() {
		for _, n := range f.nodes {
			n.down = false
			for p := range n.through {
				n.through[p] = uint64(len(f.parts[p]))
			}
		}
	})
	for _, c := range chains {
		close(c.stop)
		<-c.done
		want := f.committed(c.prefix)
		for p := range want {
			sameEvents(t, fmt.Sprintf("prefix %q partition %d", c.prefix, p), c.got[p], want[p])
		}
	}
}

// sameEvents reports the first difference.
func sameEvents(t *testing.T, what string, got, want []string) {
	t.Helper()
	for i := range max(len(got), len(want)) {
		if i >= len(got) || i >= len(want) || got[i] != want[i] {
			t.Errorf("%s: %d events, want %d; from %d on %q, want %q", what, len(got), len(want), i, got[i:min(i+3, len(got))], want[i:min(i+3, len(want))])
			return
		}
	}
}

// disturb injects a fault. One node always has all replicas.
func disturb(f *fake, rnd *rand.Rand) {
	p := ring.PartitionID(rnd.IntN(len(f.parts)))
	id := ring.NodeID(2 + rnd.IntN(2))
	switch rnd.IntN(8) {
	case 0:
		f.do(func() { f.nodes[id].down = !f.nodes[id].down })
	case 1: // it loses a replica, or starts to lag
		f.do(func() { f.nodes[id].through[p] = uint64(rnd.IntN(int(f.nodes[id].through[p]) + 1)) })
	case 2: // it catches up from a snapshot, without the changes before
		f.do(func() {
			n := f.nodes[id]
			n.through[p] = uint64(len(f.parts[p]))
			n.floor[p] = n.through[p]
		})
	default:
		keys := []string{"a", "ab", "b", "abc", "c"}
		f.commit(p, keys[:1+rnd.IntN(len(keys))]...)
	}
}

// chain runs one watcher after the other, each from the cursor of the one before.
type chain struct {
	f      *fake
	hubs   []*watch.Hub
	prefix string
	got    [][]string
	rnd    *rand.Rand
	stop   chan struct{}
	done   chan struct{}
}

func (c *chain) start(t *testing.T) {
	w := begin(t, c.hubs[0], c.prefix, "")
	go func() {
		defer close(c.done)
		for cursor := c.read(t, w); cursor != ""; {
			w, err := c.hubs[c.rnd.IntN(len(c.hubs))].Open(t.Context(), watch.Request{Prefix: []byte(c.prefix), Cursor: cursor})
			if err != nil {
				t.Errorf("resume: %v", err)
				return
			}
			cursor = c.read(t, w)
		}
	}()
}

// read reads some events and returns the cursor. It returns "" when all events were read.
func (c *chain) read(t *testing.T, w *watch.Watcher) string {
	defer w.Close()
	for n := 1 + c.rnd.IntN(8); n > 0; n-- {
		e, err := w.Next(t.Context(), time.Duration(1+c.rnd.IntN(400))*time.Millisecond)
		switch {
		case errors.Is(err, watch.ErrLagged):
			return w.Cursor()
		case err != nil && !errors.Is(err, context.Canceled):
			t.Errorf("next: %v", err)
			return ""
		case e != nil:
			c.got[e.Partition] = append(c.got[e.Partition], string(e.Value))
			continue
		}
		select {
		case <-c.stop:
			if e, err := w.Next(t.Context(), time.Minute); e == nil && err == nil {
				return ""
			} else if e != nil {
				c.got[e.Partition] = append(c.got[e.Partition], string(e.Value))
			}
		default:
		}
	}
	return w.Cursor()
}
