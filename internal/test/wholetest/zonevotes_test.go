//go:build unix

package wholetest

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/ring"
)

const (
	zonePartitions = 16
	zoneDeadAfter  = 20 * time.Second
	// voteSample is the time between two looks at all groups. The steps of a group are 200 ms apart, or a leadership transfer.
	voteSample = 10 * time.Millisecond
)

// zoneScript plays on a whole cluster with a node for each letter, which is its zone. Each partition has 256 KiB.
func zoneScript(t *testing.T, zones string, replicas int, expect bool, play func(*world, *votes)) {
	s := quick(shape{nodes: len(zones), replicas: replicas, partitions: zonePartitions})
	s.deadAfter = zoneDeadAfter
	runScript(t, s, func(w *world) {
		for _, z := range zones {
			w.addNode().zone = string(z)
		}
		for i, n := range w.nodes {
			switch {
			case expect:
				n.join, n.expect = w.gossipAddrs(), len(w.nodes)
			case i > 0:
				n.join = []string{w.nodes[0].gossip()}
				w.pass(500 * time.Millisecond)
			}
			w.start(n)
		}
		if !w.makeWhole() {
			return
		}
		for _, key := range w.probeKeys() {
			_, err := w.nodes[0].admin.Put(w.within(patience), "{"+key+"}", make([]byte, 256<<10))
			w.must(err)
		}
		w.pass(5 * time.Second)
		v := &votes{w: w, zone: map[ring.NodeID]string{}, groups: map[ring.PartitionID]*groupVotes{}}
		v.sample()
		play(w, v)
	})
}

func (w *world) joinInZone(zone string) *node {
	addrs := w.gossipAddrs()
	n := w.addNode()
	n.zone, n.join = zone, addrs
	return n
}

func (w *world) nodesInZone(zone string) []*node {
	return w.filter(func(n *node) bool { return n.present() && n.zone == zone })
}

// votes follows the voters of all groups as their leaders have applied them. A joint configuration consists of the one before and the
// one after it, so it needs no look of its own.
type votes struct {
	w      *world
	zone   map[ring.NodeID]string
	groups map[ring.PartitionID]*groupVotes
	last   time.Duration
	some   time.Duration // for which at least one group was exposed
}

type groupVotes struct {
	wasSafe bool
	vital   string // the zone with half of the votes or more; "" if there is none
	example string
	exposed time.Duration // since it was first safe
}

type ledGroups struct {
	members  []worker.GroupMembers
	atTarget int
}

// led returns the groups that a member leads; none if it does not answer.
func (p *process) led(ctx context.Context) (led ledGroups) {
	led, _ = executor.Ask(ctx, partOf[executor.Executor](p, "executor"), func(wk *worker.Worker) (l ledGroups) {
		for _, g := range wk.GroupMembers() {
			if m, ok := wk.Members(g.Partition); ok {
				l.members = append(l.members, g)
				if m.AtTarget {
					l.atTarget++
				}
			}
		}
		return l
	})
	return led
}

// sample looks at all groups, and reports whether all match the placement.
func (v *votes) sample() (settled bool) {
	passed := v.w.now() - v.last
	v.last = v.w.now()
	some := false
	for _, g := range v.groups {
		if g.wasSafe && g.vital != "" {
			g.exposed, some = g.exposed+passed, true
		}
	}
	if some {
		v.some += passed
	}
	members := v.w.filter(func(n *node) bool { return n.running() && n.process.runsAsMember() })
	for _, n := range members {
		v.zone[n.process.node.Load().ID()] = n.zone
	}
	atTarget := 0
	for _, n := range members {
		led := n.process.led(v.w.t.Context())
		atTarget += led.atTarget
		for _, m := range led.members {
			v.note(m)
		}
	}
	return atTarget == v.w.shape.partitions+1
}

func (v *votes) note(m worker.GroupMembers) {
	g := v.groups[m.Partition]
	if g == nil {
		g = &groupVotes{}
		v.groups[m.Partition] = g
	}
	var zones []string
	inZone := map[string]int{}
	g.vital = ""
	for _, id := range m.Voters {
		z := v.zone[id]
		zones = append(zones, z)
		inZone[z]++
		if 2*inZone[z] >= len(m.Voters) {
			g.vital = z
		}
	}
	slices.Sort(zones)
	if g.vital != "" {
		g.example = strings.Join(zones, "")
	}
	g.wasSafe = g.wasSafe || g.vital == ""
}

// watch samples until done returns true, or for a time. It reports whether done has.
func (v *votes) watch(most time.Duration, done func(settled bool) bool) bool {
	for end := v.w.now() + most; v.w.now() < end && !v.w.failed(); v.w.pass(voteSample) {
		if done(v.sample()) {
			return true
		}
	}
	return false
}

func (v *votes) watchFor(d time.Duration) { v.watch(d, func(bool) bool { return false }) }

// watchUntilSettled samples until all groups have matched the placement for 4 s.
func (v *votes) watchUntilSettled() {
	since := v.w.now()
	ended := v.watch(bound, func(settled bool) bool {
		if !settled {
			since = v.w.now()
		}
		return v.w.now()-since > 4*time.Second
	})
	if !ended {
		v.w.fail("replicas still move after %v", bound)
	}
}

// vitalZone returns the zone on which the most groups depend now, and their number.
func (v *votes) vitalZone() (zone string, groups int) {
	count := map[string]int{}
	for _, p := range slices.Sorted(maps.Keys(v.groups)) {
		if z := v.groups[p].vital; z != "" {
			count[z]++
			if count[z] > groups {
				zone, groups = z, count[z]
			}
		}
	}
	return zone, groups
}

func (w *world) drainNode(n *node) {
	_, err := n.admin.DrainNode(w.within(patience), n.name)
	w.must(err)
}

// slowCopiesTo makes a copy to these nodes take longer, as that of a large partition does.
func (w *world) slowCopiesTo(nodes ...*node) {
	w.setLinks(w.nodes, nodes, memnet.Link{Delay: 100 * time.Millisecond})
}

// The shape of TestNewClusterBeginsAtTheNewestLevelWhileManyJoin, in three zones. No learner may wait for the dead one.
func TestJoinersInZonesDoNotWaitForADeadOne(t *testing.T) {
	zoneScript(t, "abc", 3, true, func(w *world, v *votes) {
		dying := w.joinInZone("b")
		w.start(dying)
		v.watch(bound, func(bool) bool { return dying.process.isMember() })
		w.kill(dying, true)
		others := []*node{w.joinInZone("a"), w.joinInZone("c")}
		for _, n := range others {
			w.start(n)
		}
		w.wantReadyAtNewestLevel(others, zoneDeadAfter*3/4) // before the dead one's replicas are placed elsewhere
	})
}
