package watch_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/ring"
)

// counting is a cluster that notes which partitions were asked for.
type counting struct {
	view
	guard sync.Mutex
	asked []ring.PartitionID
}

func (c *counting) note(p ring.PartitionID) {
	c.guard.Lock()
	defer c.guard.Unlock()
	c.asked = append(c.asked, p)
}

func (c *counting) take() []ring.PartitionID {
	c.guard.Lock()
	defer c.guard.Unlock()
	asked := slices.Compact(slices.Sorted(slices.Values(c.asked)))
	c.asked = nil
	return asked
}

func (c *counting) AppliedIndexes(ctx context.Context) ([]uint64, error) {
	for p := range c.Partitions() {
		c.note(ring.PartitionID(p))
	}
	return c.view.AppliedIndexes(ctx)
}

func (c *counting) PartitionIndex(ctx context.Context, p ring.PartitionID) (uint64, error) {
	c.note(p)
	all, err := c.view.AppliedIndexes(ctx)
	return all[p], err
}

func (c *counting) Read(ctx context.Context, node ring.NodeID, q watch.Query) ([]watch.Answer, error) {
	for _, want := range q.Wants {
		c.note(want.Partition)
	}
	return c.view.Read(ctx, node, q)
}

// tagged is a prefix with a complete tag, and a key, in partition 1 of 4.
const tagged, taggedIn = "{b}/", 1

func open(t *testing.T, h *watch.Hub, exact bool, cursor string) *watch.Watcher {
	t.Helper()
	w, err := h.Open(t.Context(), watch.Request{Prefix: []byte(tagged), Exact: exact, Cursor: cursor})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

func TestWatchOfOnePartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(4, 1)
		c := &counting{view: view{f, 1}}
		h := watch.New(watch.Config{Cluster: c})
		defer h.Close()
		key, tag := open(t, h, true, ""), open(t, h, false, "")
		start := key.Cursor()
		f.commit(taggedIn, tagged, tagged+"x", "other")
		wantEvents(t, drain(t, key), "1.1.0")
		if _, err := tag.Next(t.Context(), time.Second); err != nil {
			t.Fatal(err)
		}
		wantEvents(t, drain(t, open(t, h, false, tag.Cursor())), "1.1.1")
		wantEvents(t, drain(t, open(t, h, true, start)), "1.1.0")
		if asked := c.take(); !slices.Equal(asked, []ring.PartitionID{taggedIn}) {
			t.Errorf("partitions %v were asked", asked)
		}

		f.commit(3, "unseen")
		for range 2 { // the feed begins to read the other partitions, and ends that
			f.commit(3, "unseen")
			f.compact()
			all := begin(t, h, "", "")
			f.commit(3, "seen")
			if got := drain(t, all); len(got) != 1 {
				t.Errorf("got %q, want one change", got)
			}
			all.Close()
			time.Sleep(time.Minute)
			c.take()
			time.Sleep(time.Minute)
			if asked := c.take(); !slices.Equal(asked, []ring.PartitionID{taggedIn}) {
				t.Errorf("partitions %v are still read", asked)
			}
		}
		f.commit(taggedIn, tagged)
		wantEvents(t, drain(t, key), "1.2.0")

		for _, r := range []watch.Request{
			{Prefix: []byte(tagged), Cursor: key.Cursor()},
			{Prefix: []byte(tagged), Exact: true, Cursor: tag.Cursor()},
			{Prefix: []byte(tagged + "x"), Exact: true, Cursor: key.Cursor()},
			{Prefix: []byte(tagged + "x"), Cursor: tag.Cursor()},
		} {
			if _, err := h.Open(t.Context(), r); !errors.Is(err, watch.ErrBadCursor) {
				t.Errorf("%s, exact %v, with another's cursor: %v", r.Prefix, r.Exact, err)
			}
		}
	})
}

// A client may have stored the cursor of a tag from a build that wrote an index for each partition.
func TestTagResumesFromACursorOfAllPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(4, 1)
		h := f.hub(t, 1, watch.Config{})
		defer h.Close()
		f.commit(0, "other")
		f.commit(taggedIn, tagged+"a", tagged+"b", tagged+"c")
		const wide = "ASliMb6VaxD7BAEAAAABATXIEjk" // from build 7b4ae13, after the first event
		w := open(t, h, false, wide)
		if _, err := w.Next(t.Context(), time.Second); err != nil {
			t.Fatal(err)
		}
		if len(w.Cursor()) >= len(wide) {
			t.Errorf("the next cursor is %s", w.Cursor())
		}
		wantEvents(t, drain(t, open(t, h, false, w.Cursor())), "1.1.2")
	})
}
