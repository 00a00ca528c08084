//go:build unix

package wholetest

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
)

var (
	farPartitions = flag.Int("far-partitions", 32, "partitions in the tests of actions at a distance")
	farNodes      = flag.Int("far-nodes", 10, "nodes that start together at a distance")
)

// distantShape has nodes that form a cluster together, and a mean round trip.
func distantShape(nodes, partitions int, roundTrip time.Duration) shape {
	return shape{
		seed: 1, nodes: nodes, replicas: 3, partitions: partitions, expect: true, threads: 1,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: roundTrip / 3, fsync: time.Millisecond,
	}
}

// timed fails the run unless check succeeds within limit. It logs how long that took.
func (w *world) timed(what string, limit time.Duration, check func() error) {
	begin := w.now()
	for err := check(); err != nil && !w.failed(); err = check() {
		if w.now()-begin > limit {
			w.fail("%s: after %v: %v", what, limit, err)
		}
		w.pass(100 * time.Millisecond)
	}
	w.t.Logf("%s: %v", what, w.now()-begin)
}

func (w *world) allReady() error {
	for _, n := range w.filter((*node).running) {
		if err := w.checkReady(n); err != nil {
			return err
		}
	}
	return nil
}

func (w *world) hasLeft(at, gone *node) error {
	c, err := at.admin.Cluster(w.within(patience))
	if m, ok := member(c, gone.name); err == nil && ok {
		return fmt.Errorf("%v is %s with %d replicas", gone, m.State, m.Replicas)
	}
	return err
}

// Once a removed node has stopped, its membership ends within a time that does not grow with the partitions.
func TestRemovalEndsAtADistance(t *testing.T) {
	tier.Long(t)
	runScript(t, distantShape(4, *farPartitions, 120*time.Millisecond), func(w *world) {
		w.form()
		w.timed("ready", time.Minute, w.allReady)
		at, gone := w.nodes[0], w.nodes[3]
		gone.removed = true
		w.must(w.tellAt(at, gone, gone.name))
		w.timed("the replicas move", time.Minute+time.Duration(*farPartitions)*time.Second/4, func() error {
			if gone.running() {
				return fmt.Errorf("%v runs", gone)
			}
			return nil
		})
		w.timed("the node leaves", 10*time.Second, func() error { return w.hasLeft(at, gone) })
	})
}

// The round trip stands in for more partitions: asked 16 at a time, 64 of them take over 2 s.
func TestLostDiskIsReplacedAtADistance(t *testing.T) {
	tier.Long(t)
	runScript(t, distantShape(3, max(64, *farPartitions), 400*time.Millisecond), func(w *world) {
		w.form()
		w.timed("ready", time.Minute, w.allReady)
		n := w.nodes[2]
		w.kill(n, true)
		w.pass(15 * time.Second)
		w.giveEmptyDisk(n)
		w.start(n)
		w.timed("admitted", 15*time.Second, func() error {
			if !n.process.isMember() {
				return fmt.Errorf("%v waits, although the other two nodes run", n)
			}
			return nil
		})
	})
}

// Each start changes the metadata group twice. Those of nodes that start together share log entries.
func TestStartsAreCombined(t *testing.T) {
	tier.Long(t)
	const firstIndex = 10 // of every log
	runScript(t, distantShape(*farNodes, 2, 100*time.Millisecond), func(w *world) {
		w.form()
		w.timed("ready", 20*time.Second, w.allReady)
		w.pass(3 * time.Second) // the nodes record their builds
		for _, g := range w.nodes[0].process.node.Load().Stats(w.within(patience)).Groups {
			if g.Partition != ring.MetaPartition {
				continue
			}
			entries := int(g.Applied) - firstIndex
			if w.t.Logf("log entries: %d", entries); entries >= 2*len(w.nodes) {
				w.fail("the starts of %d nodes took %d log entries", len(w.nodes), entries)
			}
		}
	})
}

const farAway = 100 * time.Millisecond

// moveAway puts a node at a distance from the others, which it returns.
func (w *world) moveAway(far *node) (near []*node) {
	near = w.filter(func(n *node) bool { return n != far })
	w.mendNetwork()
	w.setLinks([]*node{far}, near, memnet.Link{Delay: farAway / 2})
	w.setLinks(near, []*node{far}, memnet.Link{Delay: farAway / 2})
	return near
}

// wantNear fails the run if a read takes a round trip to the far node.
func (w *world) wantNear(what string, read func() error) {
	begin := w.now()
	if err := read(); err != nil || w.now()-begin >= farAway {
		w.fail("%s took %v (%v)", what, w.now()-begin, err)
	}
}

// Two nodes are near each other. The third is far away, and has a very low weight.
func TestFarNodeDelaysNoRead(t *testing.T) {
	tier.Long(t)
	s := distantShape(3, 8, 300*time.Microsecond)
	s.weights = map[string]uint32{"n1": 1000, "n2": 1000, "n3": 1}
	runScript(t, s, func(w *world) {
		if w.form(); !w.makeWhole() {
			return
		}
		far := w.nodes[2]
		near := w.moveAway(far)
		w.pass(8 * time.Second)
		if w.wantNearReads(near, far); w.failed() {
			return
		}

		// Only the far node has the last writes of n2, so it must win the elections.
		w.kill(near[0], false)
		for _, key := range w.probeKeys() {
			w.timed("a put without n1", 10*time.Second, func() error { _, err := near[1].admin.Put(w.within(patience), key, nil); return err })
		}
		w.kill(near[1], false)
		w.restartFresh(near[0])
		w.timed("a listing without n2", 20*time.Second, func() error { return w.listAt(near[0]) })
		w.timed("the light node hands over", 10*time.Second, func() error { return w.leadsNothing(near[0], far) })

		// n2 has missed requests, and must be asked again.
		w.restartFresh(near[1])
		w.timed("ready", 20*time.Second, w.allReady)
		w.pass(8 * time.Second)
		w.wantNearReads(near, far)
	})
}

// restartFresh starts a node, and gives it a client without connections to its former process.
func (w *world) restartFresh(n *node) {
	w.start(n)
	n.admin = w.newClient(w.desk, client.Config{Nodes: []string{n.http()}, Direct: true, MaxAttempts: 2})
}

func (w *world) listAt(n *node) error {
	for _, err := range n.admin.List(w.within(patience), client.ListOptions{}) {
		if err != nil {
			return err
		}
	}
	return nil
}

func (w *world) leadsNothing(at, n *node) error {
	if leaders := w.leaders(at); slices.Contains(leaders, n.name) || slices.Contains(leaders, "") {
		return fmt.Errorf("the leaders are %q", leaders)
	}
	return nil
}

func (w *world) wantNearReads(near []*node, far *node) {
	for _, n := range near {
		w.timed("leaders", 0, func() error { return w.leadsNothing(n, far) })
		if sick := w.sickNodes(n); len(sick) > 0 {
			w.fail("health says %q", sick)
		}
		for _, key := range w.probeKeys() {
			w.wantNear("a put at "+n.name, func() error { _, err := n.admin.Put(w.within(patience), key, nil); return err })
			w.wantNear("a get at "+n.name, func() error { _, err := n.admin.Get(w.within(patience), key); return err })
			w.wantNear("a listing at "+n.name, func() error { return w.listAt(n) })
		}
	}
}
