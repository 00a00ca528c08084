package watch_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
)

// state returns the last value of each key.
func (f *fake) state() map[string]string {
	f.mu.Lock()
	defer f.mu.Unlock()
	state := map[string]string{}
	for _, entries := range f.parts {
		for _, e := range entries {
			for _, c := range e {
				state[string(c.Key)] = string(c.Value)
			}
		}
	}
	return state
}

// pagedCopy lists one key for each page.
type pagedCopy struct {
	fake   *fake
	before func(page int) // is called before a page is read; pages count from 1, over resets too
	after  func(page int)

	keys                 map[string]string
	last                 string
	pages, resets, idles int
}

func (c *pagedCopy) Reset() error {
	c.keys, c.last = map[string]string{}, ""
	c.resets++
	return nil
}

func (c *pagedCopy) ListNext(context.Context) (bool, error) {
	if c.pages++; c.before != nil {
		c.before(c.pages)
	}
	state := c.fake.state()
	rest := slices.DeleteFunc(slices.Sorted(maps.Keys(state)), func(key string) bool { return key <= c.last })
	if len(rest) > 0 {
		c.last, c.keys[rest[0]] = rest[0], state[rest[0]]
	}
	if c.after != nil {
		c.after(c.pages)
	}
	return len(rest) > 1, nil
}

func (c *pagedCopy) Apply(e *watch.Event) error {
	if e.Value == nil {
		return errors.New("a put without its value")
	}
	c.keys[string(e.Key)] = string(e.Value)
	return nil
}

func (c *pagedCopy) Idle() error {
	c.idles++
	return nil
}

// fill fills c, and checks that it is the state of a cluster that has come to rest.
func fill(t *testing.T, h *watch.Hub, c *pagedCopy) {
	t.Helper()
	w := begin(t, h, "", "")
	defer w.Close()
	if err := w.Fill(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	if want := c.fake.state(); !maps.Equal(c.keys, want) {
		t.Errorf("the copy is %v, want %v", c.keys, want)
	}
	again := begin(t, h, "", w.Cursor())
	defer again.Close()
	wantEvents(t, append(drain(t, w), drain(t, again)...))
	if s := h.Stats(); s.QueuedBytes != 0 || s.Lagged != 0 {
		t.Errorf("%+v, want no memory in use and no watcher that was closed", s)
	}
}

func (f *fake) compact() {
	f.do(func() {
		for _, n := range f.nodes {
			copy(n.floor, n.through)
		}
	})
}

func TestFill(t *testing.T) {
	overflow := func(f *fake) {
		for range 5 {
			f.commit(0, "a")
		}
		synctest.Wait()
	}
	loseValue := func(f *fake) { f.do(func() { f.parts[0][len(f.parts[0])-1][0].Value = nil }) }
	for _, c := range []struct {
		name          string
		before, after func(f *fake, page int)
		resets        int
	}{
		{name: "nothing changes", resets: 1},
		{name: "keys change before they are listed", before: func(f *fake, _ int) { f.commit(0, "a", "c") }, resets: 1},
		{name: "keys change after they were listed", after: func(f *fake, _ int) { f.commit(0, "a", "c") }, resets: 1},
		{name: "entries without a change", after: func(f *fake, _ int) { f.commit(1) }, resets: 1},
		{name: "the queue overflows", after: func(f *fake, _ int) { overflow(f) }, resets: 1},
		{name: "the listing outlasts the change log", resets: 1, after: func(f *fake, _ int) {
			f.compact()
			overflow(f)
		}},
		{name: "a page outlasts the change log", resets: 2, after: func(f *fake, page int) {
			if page == 2 {
				overflow(f)
				f.compact()
			}
		}},
		{name: "a value is lost and no change follows", resets: 2, after: func(f *fake, page int) {
			switch page {
			case 3:
				overflow(f)
				loseValue(f)
			case 4:
				f.commit(0, "a")
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(2, 1)
				h := f.hub(t, 1, watch.Config{QueueEvents: 3})
				defer h.Close()
				f.commit(0, "a", "c")
				f.commit(1, "b")
				with := func(step func(*fake, int)) func(int) {
					return func(page int) {
						if step != nil {
							step(f, page)
						}
					}
				}
				to := &pagedCopy{fake: f, before: with(c.before), after: with(c.after)}
				if fill(t, h, to); to.resets != c.resets {
					t.Errorf("%d resets, want %d", to.resets, c.resets)
				}
			})
		})
	}
}

// A put before C1 has lost its value to a change after C1.
func TestFillWaitsForLostValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(1, 1)
		f.indexDelay = time.Second
		h := f.hub(t, 1, watch.Config{})
		defer h.Close()
		f.commit(0, "a")
		to := &pagedCopy{fake: f, after: func(int) {
			f.do(func() { f.nodes[1].down = true })
			f.commit(0, "a")
			f.do(func() { f.parts[0][1][0].Value = nil })
			time.AfterFunc(f.indexDelay/2, func() {
				f.commit(0, "a")
				f.do(func() { f.nodes[1].down = false })
			})
		}}
		if fill(t, h, to); to.resets != 1 || to.keys["a"] != "0.3.0" {
			t.Errorf("%d resets, %v", to.resets, to.keys)
		}
	})
}

func TestFillWhileSourceIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(1, 1)
		h := f.hub(t, 1, watch.Config{})
		defer h.Close()
		to := &pagedCopy{fake: f, after: func(int) {
			f.do(func() { f.nodes[1].down = true })
			f.commit(0, "a")
			time.AfterFunc(time.Minute, func() { f.do(func() { f.nodes[1].down = false }) })
		}}
		if fill(t, h, to); to.idles < 6 {
			t.Errorf("%d heartbeats in a minute", to.idles)
		}
	})
}

// A writer never rests. The first event of each key after Fill must follow the one that the copy has.
func TestFillBesideWriter(t *testing.T) {
	for s := range seed.Series(t, 30) {
		synctest.Test(t, func(t *testing.T) {
			rng, f := rand.New(rand.NewPCG(s, 0)), newFake(4, 1)
			f.indexDelay = 3 * time.Millisecond
			h := f.hub(t, 1, watch.Config{QueueEvents: 1 << rng.IntN(8)})
			defer h.Close()
			go func() {
				for i := range 400 {
					p := rand.New(rand.NewPCG(s, uint64(i))).IntN(4)
					f.commit(ring.PartitionID(p), fmt.Sprint("a", p), fmt.Sprint("b", p))
					time.Sleep(time.Millisecond)
				}
			}()
			time.Sleep(50 * time.Millisecond)
			w := begin(t, h, "", "")
			slow := func(int) { time.Sleep(time.Duration(rng.IntN(10)) * time.Millisecond) }
			to := &pagedCopy{fake: f, before: slow, after: slow}
			if err := w.Fill(t.Context(), to); err != nil {
				t.Fatal(err)
			}
			w.Close()
			time.Sleep(time.Second)
			w = begin(t, h, "", w.Cursor())
			defer w.Close()
			for range 400 * 2 {
				e, err := w.Next(t.Context(), time.Second)
				if e == nil || err != nil {
					break
				}
				if want := fmt.Sprintf("%d.%d.%d", e.Partition, e.Index-1, e.Number); to.keys[string(e.Key)] != want {
					t.Fatalf("seed %d: %s=%s follows %q", s, e.Key, e.Value, to.keys[string(e.Key)])
				}
				to.keys[string(e.Key)] = string(e.Value)
			}
			if want := f.state(); !maps.Equal(to.keys, want) {
				t.Errorf("seed %d: the copy is %v, want %v", s, to.keys, want)
			}
		})
	}
}
