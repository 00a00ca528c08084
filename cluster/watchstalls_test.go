package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// Long values are not in the change log, but count towards the size of a read like the others.
func TestWatchReadsLongValuesInParts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const count, valueBytes, maxBytes = 12, 100 << 10, 256 << 10
		c := newTestCluster(t, 1, func(c *Config) { c.Partitions = 1 })
		n := c.nodes[0]
		start, err := n.watches.AppliedIndex(t.Context(), 0)
		c.must("index", err)
		for i := range count {
			_, _, err := n.Write(t.Context(), keys.Write{Key: fmt.Appendf(nil, "blob/%d", i), Value: make([]byte, valueBytes)})
			c.must("put", err)
		}
		read := func(after uint64, prefix string) watch.Answer {
			q := watch.Query{Wants: []watch.Want{{After: after}}, MaxBytes: maxBytes, Wait: time.Minute, Prefix: []byte(prefix)}
			answers, err := n.watches.Read(t.Context(), n.ID(), q)
			if err != nil || len(answers) != 1 {
				t.Fatalf("%d answers, %v", len(answers), err)
			}
			return answers[0]
		}
		for after, seen := start, 0; seen < count; {
			a := read(after, "blob/")
			if len(a.Changes) > 3 {
				t.Fatalf("a read of %d bytes has %d values of %d", maxBytes, len(a.Changes), valueBytes)
			}
			for _, got := range a.Changes {
				if want := fmt.Sprint("blob/", seen); string(got.Key) != want || len(got.Value) != valueBytes {
					t.Fatalf("got %s with %d bytes, want %s", got.Key, len(got.Value), want)
				}
				seen++
			}
			after = a.Through
		}
		for _, got := range read(start, "flag").Changes {
			if got.Value != nil {
				t.Errorf("a read for another prefix has loaded %s", got.Key)
			}
		}
	})
}

func TestWatchEndsAtNodeThatIsCutOff(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		net := newCables()
		c := newTestCluster(t, 3, net.plug)
		alone := c.nodes[2]
		w, err := alone.OpenWatch(t.Context(), watch.Request{})
		c.must("watch", err)
		defer w.Close()
		net.between(alone, c.nodes[0], true)
		net.between(alone, c.nodes[1], true)
		c.wait("the others have taken over", func() bool { return c.put(0, "flag") == nil })
		if e, err := w.Next(t.Context(), time.Minute); !errors.Is(err, watch.ErrClosed) {
			t.Fatalf("got %v, %v; want the end of the watch", e, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := alone.OpenWatch(ctx, watch.Request{Cursor: w.Cursor()}); !errors.Is(err, router.ErrUnavailable) {
			t.Errorf("resumed at the same node: %v, want ErrUnavailable", err)
		}
		resumed, err := c.nodes[0].OpenWatch(ctx, watch.Request{Cursor: w.Cursor()})
		c.must("resume at another node", err)
		defer resumed.Close()
		if e, err := resumed.Next(ctx, time.Minute); e == nil || string(e.Key) != "flag" {
			t.Errorf("at another node: %v, %v", e, err)
		}
	})
}

// A node that leads some partitions by itself is cut off as well, if it misses most of the cluster.
func TestMinorityWithLeadersIsCutOff(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		net := newCables()
		c := newTestCluster(t, 3, net.plug, func(c *Config) { c.Replicas = 1 })
		c.wait("the third node leads a partition, and knows all leaders", func() bool {
			return c.settled() && c.leads(2) && c.nodes[2].router.Leaderless(c.nodes[2].router.State()) == 0
		})
		c.wait("the third node is not cut off yet", func() bool { return c.nodes[2].watches.CutOff() == nil })
		net.between(c.nodes[2], c.nodes[0], true)
		net.between(c.nodes[2], c.nodes[1], true)
		c.wait("the third node is cut off", func() bool { return c.nodes[2].watches.CutOff() != nil })
		c.wait("the first node is not", func() bool {
			return !c.nodes[0].router.Reaches(c.nodes[2].ID()) && c.nodes[0].watches.CutOff() == nil
		})
	})
}

// The replicas on a nearly full disk take no puts, so their change logs stand still.
func TestWatchGoesOnAtNodeWithFullDisk(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		w, err := c.nodes[2].OpenWatch(t.Context(), watch.Request{})
		c.must("watch", err)
		defer w.Close()
		c.fill(tight, 2)
		c.wait("leadership transfers", func() bool { return !c.leads(2) })
		c.must("put", c.put(0, "k"))
		if e, err := w.Next(t.Context(), 20*time.Second); e == nil || string(e.Key) != "k" {
			t.Fatalf("got %v, %v; want the put", e, err)
		}
	})
}

// With one replica, a node that is down takes its partitions with it.
func TestWatchNeedsOnlyItsPartition(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newListedCluster(t, 3, 1)
		at := c.nodes[0]
		var key string
		for i := 0; key == ""; i++ {
			tag := fmt.Sprintf("{%d}/", i)
			if p, err := at.Partition([]byte(tag)); err == nil && at.router.Leader(p) == c.nodes[1].ID() {
				key = tag
			}
		}
		c.must("stop", c.nodes[2].Close())
		for _, exact := range []bool{false, true} {
			w, err := at.OpenWatch(t.Context(), watch.Request{Prefix: []byte(key), Exact: exact})
			c.must("watch", err)
			c.must("put", c.put(0, key))
			if e, err := w.Next(t.Context(), time.Minute); e == nil || string(e.Key) != key {
				t.Errorf("exact %v: got %v, %v", exact, e, err)
			}
			w.Close()
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := at.OpenWatch(ctx, watch.Request{}); err == nil {
			t.Error("all partitions are available")
		}
	})
}
