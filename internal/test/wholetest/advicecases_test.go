//go:build unix

package wholetest

import (
	"context"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/rot"
)

// powerOff returns a cause that cuts the power of the nodes with these names, and waits for a time.
func powerOff(names string, wait time.Duration) func(*adviser) {
	return func(a *adviser) {
		for _, n := range a.named(names) {
			a.kill(n, true)
		}
		a.pass(wait)
	}
}

// slowDiskOf returns a cause that slows a node's disk for good. Clients keep writing, because only fsyncs reveal that.
func slowDiskOf(name string) func(*adviser) {
	return func(a *adviser) {
		a.named(name)[0].disk.fsync.Store(int64(300 * time.Millisecond))
		c, keys := a.operator(), a.probeKeys()
		a.run(routine.Start(a.t.Context(), func(ctx context.Context) {
			for i := 0; routine.Sleep(ctx, 250*time.Millisecond); i++ {
				_, _ = c.Put(ctx, keys[i%len(keys)], nil)
			}
		}))
		a.pass(50 * time.Second)
	}
}

// fullDiskOf returns a cause that leaves a node just too little space. The space returns when the node has given a replica away.
func fullDiskOf(name string) func(*adviser) {
	return func(a *adviser) {
		n, c := a.named(name)[0], a.operator()
		n.disk.free.Store(minFreeBytes - 1<<20)
		a.run(routine.Start(a.t.Context(), func(ctx context.Context) {
			for routine.Sleep(ctx, time.Second) {
				cluster, _ := c.Cluster(ctx)
				if m, ok := member(cluster, name); ok && m.Replicas < a.shape.partitions {
					n.disk.free.Store(plenty)
				}
			}
		}))
	}
}

func drained(name string) func(*adviser) {
	return func(a *adviser) {
		a.drain(name)
		a.pass(10 * time.Second)
	}
}

// lostForGood are the steps that an operator skips if a node's machine is gone.
var lostForGood = []string{"Find out why"}

func adviceAboutNodes() []adviceCase {
	return []adviceCase{
		{name: "a node is down", zones: "---", replicas: 3, codes: []string{"node_down"}, cause: powerOff("n3", 0)},
		{name: "two of five replicas are down", zones: "-----", replicas: 5, codes: []string{"node_down"}, cause: powerOff("n4 n5", 5*time.Second)},
		{name: "one of two replicas is down", zones: "--", replicas: 2, codes: []string{"no_quorum"}, cause: powerOff("n2", 0)},
		{name: "the only replica is down", zones: "---", replicas: 1, codes: []string{"no_quorum"}, cause: powerOff("n3", 0)},
		{name: "two nodes of three are down", zones: "---", replicas: 3, codes: []string{"no_quorum", "node_down"}, cause: powerOff("n2 n3", 5*time.Second)},
		{
			name: "two voters of the metadata group are down", zones: "-----", replicas: 3, codes: []string{"no_metadata_quorum", "node_down"},
			cause: powerOff("n2 n3", 5*time.Second),
		},
		{
			name: "a node of three is lost", zones: "---", replicas: 3, codes: []string{"node_down", "few_replicas"}, cause: powerOff("n3", 0),
			skips: lostForGood,
		},
		{name: "a node of three is drained", zones: "---", replicas: 3, codes: []string{"few_replicas"}, cause: drained("n3"), skips: []string{"Start another"}},
		{name: "a link is cut", zones: "---", replicas: 3, codes: []string{"no_connection"}, cause: func(a *adviser) { a.cutBetween(a.nodes[1:2], a.nodes[2:]) }},
		{name: "a disk is full", zones: "---", replicas: 3, codes: []string{"disk_space"}, cause: fullDiskOf("n3")},
		{name: "a full disk cannot grow", zones: "---", replicas: 3, codes: []string{"disk_space"}, cause: fullDiskOf("n3"), skips: []string{"Free space"}},
		{name: "a disk of four is slow", zones: "----", replicas: 3, codes: []string{"slow_fsync"}, cause: slowDiskOf("n4")},
		{name: "a disk of three is slow", zones: "---", replicas: 3, codes: []string{"sick_node", "sick_node"}, cause: slowDiskOf("n3")},
		{name: "an upgrade is not finished", zones: "---", replicas: 3, codes: []string{"mixed_versions"}, cause: beginUpgrade},
		{name: "the only healthy replicas are down", zones: "---", replicas: 3, codes: []string{"damaged_replicas"}, cause: damageBesideADeadNode},
	}
}

func beginUpgrade(a *adviser) {
	upgrade := func(n *node) { n.version = "next" }
	a.restart(a.nodes[:1], upgrade)
	a.remedies["restart the nodes one by one with the new build"] = func() { a.restart(a.nodes[1:], upgrade) }
}

// damageBesideADeadNode damages the tables of n1 and n2 while n3 is down.
func damageBesideADeadNode(a *adviser) {
	a.restart(a.nodes, func(*node) {}) // all keys are in tables now
	a.pass(5 * time.Second)
	a.kill(a.nodes[2], false)
	synctest.Wait()
	for _, n := range a.nodes[:2] {
		for range 10 {
			_, _, err := n.disk.damageTable(rot.Sector, a.rng)
			a.must(err)
		}
	}
}

func adviceAboutZones() []adviceCase {
	return []adviceCase{
		{name: "three zones of one node, and one is down", zones: "abc", replicas: 3, codes: []string{"node_down"}, cause: powerOff("n3", 2*zoneDeadAfter)},
		{
			name: "three zones of one node, and one is lost", zones: "abc", replicas: 3, codes: []string{"node_down", "node_down"}, cause: powerOff("n3", 0),
			skips: lostForGood,
		},
		{name: "three zones of one node, and one is slow", zones: "abc", replicas: 3, codes: []string{"slow_fsync", "slow_fsync"}, cause: slowDiskOf("n3")},
		{
			name: "three zones of one node, and one is full", zones: "abc", replicas: 3, codes: []string{"disk_space"}, cause: fullDiskOf("n3"),
			skips: []string{"Free space"},
		},
		{name: "three zones of one node, and one is drained", zones: "abc", replicas: 3, codes: []string{"few_replicas"}, cause: drained("n3")},
		{name: "the only node of a zone is slow", zones: "ababc", replicas: 3, codes: []string{"sick_node", "sick_node"}, cause: slowDiskOf("n5")},
		{name: "the only node of a zone is drained", zones: "ababc", replicas: 3, codes: []string{"vital_zone"}, cause: drained("n5")},
		{name: "a zone is down for long", zones: "ababc", replicas: 3, codes: []string{"vital_zone"}, cause: powerOff("n5", 2*zoneDeadAfter)},
		{
			name: "one of two dead nodes is removed", zones: "abcc", replicas: 3, codes: []string{"vital_zone"},
			cause: func(a *adviser) {
				powerOff("n3 n4", 5*time.Second)(a)
				a.remove("n3")
				a.pass(2 * zoneDeadAfter)
			},
		},
		{name: "four replicas in three zones", zones: "abca", replicas: 4, codes: []string{"vital_zone"}, cause: func(*adviser) {}},
		{
			name: "one of four zones is lost with its replica", zones: "abcd", replicas: 4, codes: []string{"node_down", "few_replicas"},
			cause: powerOff("n4", 0), skips: lostForGood,
		},
		{name: "a cluster gets zones", zones: "------", replicas: 3, codes: []string{"missing_zone"}, cause: restartFirstIn("a")},
		{name: "a node has lost its zone", zones: "abcabc", replicas: 3, codes: []string{"missing_zone"}, cause: restartFirstIn("")},
	}
}

// restartFirstIn returns a cause that restarts n1 with a zone, or without one. The machines of the nodes are in the zones a, b and c in turn.
func restartFirstIn(zone string) func(*adviser) {
	return func(a *adviser) {
		a.restart(a.nodes[:1], func(n *node) { n.zone = zone })
		a.remedies["with --zone (RINGKV_ZONE)"] = func() {
			h := a.healthAt(a.at())
			step, _, _ := strings.Cut(stepsOf(&h), "with --zone")
			a.restart(a.named(step), func(n *node) { n.zone = string("abc"[slices.Index(a.nodes, n)%3]) })
			a.pass(20 * time.Second)
			if !a.protection().zone {
				a.fail("all nodes have zones, but the cluster would not survive the loss of each")
			}
		}
	}
}
