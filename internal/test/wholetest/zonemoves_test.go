//go:build unix

package wholetest

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
)

// wantNoneExposed fails if a group that could lose any zone has come to depend on one.
func (v *votes) wantNoneExposed() {
	partitions, still, longest, example, metadata := 0, 0, time.Duration(0), "", time.Duration(0)
	for p, g := range v.groups {
		switch {
		case g.exposed == 0:
			continue
		case p == ring.MetaPartition:
			metadata = g.exposed
		default:
			partitions++
		}
		if g.vital != "" {
			still++
		}
		if g.exposed > longest {
			longest, example = g.exposed, g.example
		}
	}
	if longest > 0 {
		v.w.fail("one zone had half of the votes in %d of %d partitions, and for %v in the metadata group. Longest: %v, with voters in the zones %s. "+
			"Some group was exposed for %v; %d still are", partitions, v.w.shape.partitions, metadata.Round(voteSample), longest.Round(voteSample), example,
			v.some.Round(voteSample), still)
	}
}

// Each change begins and ends with a placement that survives the loss of any zone. So must every configuration between them.
func TestNoZoneGetsHalfOfTheVotes(t *testing.T) {
	const gateCase = "each zone gets a node"
	join := func(zones string) func(*world, *votes) {
		return func(w *world, v *votes) {
			for _, z := range zones {
				w.start(w.joinInZone(string(z)))
			}
			v.watchUntilSettled()
		}
	}
	setReplicas := func(n int) func(*world, *votes) {
		return func(w *world, v *votes) {
			w.slowCopiesTo(w.nodesInZone("b")...)
			w.must(w.nodes[0].admin.SetReplicas(w.within(patience), n))
			v.watchUntilSettled()
		}
	}
	for _, c := range []struct {
		name, zones string
		replicas    int
		grown       bool
		change      func(*world, *votes)
	}{
		{"one node joins", "abcabc", 3, false, join("a")},
		{"one node joins unequal zones", "aaabbc", 3, false, join("c")},
		{"one node joins with five replicas", "abcabc", 5, false, join("a")},
		{gateCase, "abc", 3, false, join("abc")},
		{"a new node lacks disk space", "abc", 3, false, func(w *world, v *votes) {
			w.start(w.joinInZone("a"))
			small := w.joinInZone("b")
			small.disk.free.Store(minFreeBytes + 100<<10)
			w.start(small)
			v.watchFor(3 * zoneDeadAfter)
		}},
		{"a new node dies", "abc", 3, false, func(w *world, v *votes) {
			dying := w.joinInZone("b")
			w.start(dying)
			v.watch(bound, func(bool) bool { return dying.process.isMember() })
			w.kill(dying, true)
			w.start(w.joinInZone("a"))
			v.watchFor(2 * zoneDeadAfter)
		}},
		{"the leader of the metadata group is drained", "abcabc", 3, false, func(w *world, v *votes) {
			w.drainNode(w.any(func(n *node) bool { return n.process.node.Load().LeadsMeta() }))
			v.watchUntilSettled()
		}},
		{"each zone loses a node", "abcabc", 3, false, func(w *world, v *votes) {
			for _, n := range w.nodes[3:] {
				w.drainNode(n)
			}
			v.watchUntilSettled()
		}},
		{"regroup", "abcabcabc", 3, true, func(w *world, v *votes) {
			w.slowCopiesTo(w.nodesInZone("b")...)
			_, err := w.nodes[0].admin.Regroup(w.within(patience))
			w.must(err)
			v.watchUntilSettled()
		}},
		{"five replicas", "abcabc", 3, false, setReplicas(5)},
		{"three replicas", "abcabc", 5, false, setReplicas(3)},
		{"a dead node is repaired and returns", "abcabc", 3, false, func(w *world, v *votes) {
			w.kill(w.nodes[1], true)
			v.watchFor(2 * zoneDeadAfter)
			w.start(w.nodes[1])
			v.watchFor(5 * time.Second)
			v.watchUntilSettled()
		}},
		{"a disk is replaced", "abcabc", 3, false, func(w *world, v *votes) {
			w.kill(w.nodes[1], false)
			w.giveEmptyDisk(w.nodes[1])
			v.watchFor(10 * time.Second)
			w.start(w.nodes[1])
			v.watch(bound, func(bool) bool { return w.nodes[1].process.isMember() })
			v.watchUntilSettled()
		}},
		{"nodes restart one by one", "abcabc", 3, false, func(w *world, v *votes) {
			for _, n := range w.nodes[:3] {
				w.stopNodes(n)
				w.start(n)
				v.watchUntilSettled()
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.name != gateCase {
				tier.Search(t)
			}
			zoneScript(t, c.zones, c.replicas, !c.grown, func(w *world, v *votes) {
				c.change(w, v)
				v.wantNoneExposed()
			})
		})
	}
}

// unavailable counts the partitions that take no put.
func (w *world) unavailable(at *node) int {
	ctx, failed := w.within(patience), make(chan bool)
	for _, key := range w.probeKeys() {
		go func() {
			_, err := at.admin.Put(ctx, key, nil)
			failed <- err != nil
		}()
	}
	n := 0
	for range w.shape.partitions {
		if <-failed {
			n++
		}
	}
	return n
}

// loseZoneNow cuts the power of a zone, and requires that the others serve all partitions long after --dead-after.
func (w *world) loseZoneNow(zone string) {
	at := w.any(func(n *node) bool { return n.running() && n.zone != zone })
	before := w.healthText(at)
	for _, n := range w.nodesInZone(zone) {
		w.kill(n, true)
	}
	w.pass(3 * zoneDeadAfter)
	if n := w.unavailable(at); n > 0 {
		w.fail("%d of %d partitions are unavailable %v after the loss of zone %s. Health before the loss: %.330s", n, w.shape.partitions,
			3*zoneDeadAfter, zone, before)
	}
}

// No node fails and no disk is full. One of three new nodes only gets its copies later.
func TestZoneIsLostWhileTheClusterGrows(t *testing.T) {
	tier.Search(t)
	zoneScript(t, "abc", 3, true, func(w *world, v *votes) {
		w.start(w.joinInZone("a"))
		v.watchFor(100 * time.Millisecond)
		late := w.joinInZone("b")
		w.slowCopiesTo(late)
		w.start(late)
		w.start(w.joinInZone("c"))
		v.watch(10*time.Second, func(bool) bool {
			_, groups := v.vitalZone()
			return groups > 1
		})
		zone, _ := v.vitalZone()
		if zone == "" {
			zone = "a"
		}
		w.loseZoneNow(zone)
	})
}

// Five replicas on three nodes grow when two nodes join. One of those dies, and keeps its place, since no other node can take it. The
// other cannot vote without exposing its zone, but must become ready.
func TestJoinerIsReadyWhileItsVoteWaitsForADeadOne(t *testing.T) {
	tier.Search(t)
	zoneScript(t, "abc", 5, true, func(w *world, v *votes) {
		dying := w.joinInZone("b")
		w.start(dying)
		v.watch(bound, func(bool) bool { return dying.process.isMember() })
		w.kill(dying, true)
		other := w.joinInZone("a")
		w.start(other)
		w.wantReadyAtNewestLevel([]*node{other}, zoneDeadAfter*3/4)
		v.watchFor(2 * zoneDeadAfter)
		v.wantNoneExposed()
	})
}
