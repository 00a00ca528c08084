//go:build unix

package wholetest

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// n5 is the only node of zone c, and its disk is slow.
func TestAdviceToDrainKeepsTheProtectionOfZones(t *testing.T) {
	zoneScript(t, "ababc", 3, true, func(w *world, v *votes) {
		slow := w.nodes[4]
		slow.disk.fsync.Store(int64(300 * time.Millisecond))
		for range 50 {
			w.unavailable(w.nodes[0]) // a put to each partition
			w.pass(time.Second)
		}
		h := w.healthAt(w.nodes[0])
		i := slices.IndexFunc(h.Problems, func(p api.HealthProblem) bool {
			return slices.ContainsFunc(p.Steps, func(s api.HealthStep) bool { return s.Action == "drain n5" })
		})
		if i < 0 {
			if steps := stepsOf(&h); !strings.Contains(steps, "Start another node in zone c first") {
				w.fail("health does not say what must come before a drain: %s", steps)
			}
			return
		}
		w.drainNode(slow)
		w.pass(time.Minute)
		if after := w.healthAt(w.nodes[0]); hasProblem(&after, "vital_zone") {
			w.fail("health has advised %q. Now it says: %s", h.Problems[i].Steps[0].Text, after.Problems[len(after.Problems)-1].Summary)
		}
	})
}

// With three replicas in three zones, only a node of the same zone takes data from a full one.
func TestAdviceForAFullDiskNamesItsZone(t *testing.T) {
	zoneScript(t, "abcabc", 3, true, func(w *world, _ *votes) {
		full := w.nodes[2]
		full.disk.free.Store(minFreeBytes - 1<<20)
		w.pass(20 * time.Second)
		h := w.healthAt(w.nodes[0])
		replicas := func() int {
			c, err := w.nodes[0].admin.Cluster(w.within(patience))
			w.must(err)
			m, _ := member(c, full.name)
			return m.Replicas
		}
		before := replicas()
		w.start(w.joinInZone("a"))
		w.pass(40 * time.Second)
		if steps := stepsOf(&h); !strings.Contains(steps, "zone c") && replicas() >= before {
			w.fail("after a join in zone a, n3 has %d replicas, and had %d. The advice was: %s", replicas(), before, steps)
		}
	})
}

// The replicas of n3 get no writes, because its disk is full. n6 is healthy, and in the same zone.
func TestStaleGetAtAHealthyNodeAvoidsAReplicaThatGetsNoWrites(t *testing.T) {
	zoneScript(t, "abcabc", 3, true, func(w *world, _ *votes) {
		put := func(value string) {
			for _, key := range w.probeKeys() {
				_, err := w.nodes[0].admin.Put(w.within(patience), key, []byte(value))
				w.must(err)
			}
		}
		put("old")
		w.nodes[2].disk.free.Store(minFreeBytes/2 - 1<<20)
		w.pass(30 * time.Second)
		put("new")
		w.pass(5 * time.Minute)
		old := 0
		for _, key := range w.probeKeys() {
			it, err := w.nodes[5].admin.Get(w.within(patience), key, client.Stale())
			w.must(err)
			if string(it.Value) != "new" {
				old++
			}
		}
		if old > 0 {
			w.fail("n6 returns a value that was overwritten 5 minutes ago in %d of %d partitions", old, zonePartitions)
		}
	})
}

// Zone c has died with both its nodes. Only the dead n4 could take the replicas of n3.
func TestOneOfTwoDeadNodesCanBeRemoved(t *testing.T) {
	zoneScript(t, "abcc", 3, true, func(w *world, _ *votes) {
		at := w.nodes[0]
		for _, n := range w.nodesInZone("c") {
			w.kill(n, true)
		}
		w.pass(2 * zoneDeadAfter)
		_, err := at.admin.RemoveNode(w.within(patience), "n3")
		w.must(err)
		w.pass(5 * time.Minute)
		c, err := at.admin.Cluster(w.within(patience))
		w.must(err)
		if slices.ContainsFunc(c.Nodes, func(n api.Node) bool { return n.Name == "n3" && n.State != api.NodeLeft }) {
			h := w.healthAt(at)
			w.fail("n3 is still a member after 5 minutes. Health says: %s", h.Problems[len(h.Problems)-1].Effect)
		}
	})
}

// n2 has missed a write while it was down. After its start it reaches all nodes, but its slow disk keeps it from catching up.
func TestStaleGetAvoidsANodeThatHasNotCaughtUp(t *testing.T) {
	zoneScript(t, "aabc", 3, true, func(w *world, _ *votes) {
		reader, near := w.nodes[0], w.nodes[1]
		key := w.keyReadAt(reader, near)
		put := func(value string) {
			_, err := reader.admin.Put(w.within(patience), key, []byte(value))
			w.must(err)
		}
		put("old")
		w.pass(2 * time.Second)
		w.kill(near, false)
		w.pass(3 * time.Second)
		put("new")
		w.start(near)
		w.awaitAdmission(near)
		near.disk.fsync.Store(int64(3 * time.Second))
		for range 50 {
			item, err := reader.admin.Get(w.within(patience), key, client.Stale())
			w.must(err)
			if string(item.Value) != "new" {
				w.fail("n1 returns %q", item.Value)
				return
			}
			w.pass(100 * time.Millisecond)
		}
		w.makeWhole()
		w.pass(5 * time.Second)
		w.must(w.await(func() error { // if n2 was found sick, stale gets rightly avoid it until its probation ends
			if sick := w.sickNodes(reader); len(sick) > 0 {
				return errors.New(sick[0])
			}
			return nil
		}))
		before := w.net.Carried(near.ip, reader.ip)
		large := strings.Repeat("x", 64<<10)
		put(large)
		w.pass(time.Second)
		_, err := reader.admin.Get(w.within(patience), key, client.Stale())
		w.must(err)
		if w.net.Carried(near.ip, reader.ip)-before < len(large) {
			w.fail("n2 has caught up, but n1 does not read there")
		}
	})
}

func TestPlanWarnsOfADeadNodeThatWouldGetReplicas(t *testing.T) {
	zoneScript(t, "abcc", 3, true, func(w *world, _ *votes) {
		for _, n := range w.nodesInZone("c") {
			w.kill(n, true)
		}
		w.pass(10 * time.Second)
		plan, err := w.nodes[0].admin.Plan(w.within(patience), api.PlanRequest{Drain: []string{"n3"}})
		w.must(err)
		want := []string{"n4 is down, so the replicas that it would get have to wait. Start it, or another node in zone c, first."}
		if !slices.Equal(plan.Warnings, want) {
			w.fail("the plan has the warnings %q, want %q", plan.Warnings, want)
		}
	})
}
