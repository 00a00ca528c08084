//go:build unix

package wholetest

import (
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/memnet"
)

// Four nodes split into two and two. On one side, the watches of partitions with a majority there go on, and the others end. That includes
// a node without a replica, whose last known leader is on its side and has stepped down.
func TestWatchesEndAtNodesWithoutTheirLeaders(t *testing.T) {
	s := shape{
		seed: 1, nodes: 4, replicas: 3, partitions: 16, expect: true, threads: 1,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: time.Millisecond, fsync: 2 * time.Millisecond,
	}
	playScript(t, s, func(w *world) {
		here, there := w.nodes[:2], w.nodes[2:]
		r, err := here[0].admin.Ring(w.within(patience))
		w.must(err)
		watch := func(n *node, name string, options ...client.WatchOption) {
			watcher, err := n.admin.Watch(w.t.Context(), name, options...)
			w.must(err)
			w.t.Cleanup(func() { watcher.Close() })
		}
		staying := 0
		for p, place := range r.Partitions {
			if slices.Contains(place.Replicas, here[0].name) && slices.Contains(place.Replicas, here[1].name) {
				staying++
			}
			for _, n := range here {
				watch(n, w.probeKeys()[p], client.WatchKey())
			}
		}
		watch(here[0], "")
		w.cutBetween(here, there)
		w.pass(20 * time.Second)
		for _, n := range here {
			if got := n.process.node.Load().WatchStats().Watchers; got != staying || staying == 0 || staying == s.partitions {
				w.fail("%v serves %d watches; its side has the majority of %d of %d partitions", n, got, staying, s.partitions)
			}
		}
	})
}

// The node reaches all leaders, but its own change logs stand still.
func TestWatchGoesOnAtNodeWithHungDisk(t *testing.T) {
	script(t, func(w *world) {
		hung, key := w.nodes[2], w.probeKeys()[0]
		watcher, err := hung.admin.Watch(w.t.Context(), key, client.WatchKey())
		w.must(err)
		defer watcher.Close()
		hung.disk.fsync.Store(int64(40 * time.Second))
		_, _ = w.nodes[0].admin.Put(w.within(patience), w.probeKeys()[1], nil)
		w.pass(10 * time.Second)
		_, err = w.nodes[0].admin.Put(w.within(patience), key, nil)
		w.must(err)
		if e, err := watcher.Next(w.within(patience)); err != nil || e.Key != key {
			w.fail("the watch at %v gets %q, %v; want the put", hung, e.Key, err)
		}
	})
}

func (w *world) cutBetween(a, b []*node) {
	w.setLinks(a, b, memnet.Link{Cut: true})
	w.setLinks(b, a, memnet.Link{Cut: true})
}
