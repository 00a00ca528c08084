//go:build unix

package wholetest

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
)

// Zone c returns with its disks soon after --dead-after. No copy has arrived meanwhile, so every replica is still where it belongs.
func TestZoneThatReturnsKeepsItsReplicas(t *testing.T) {
	tier.Long(t)
	zoneScript(t, "abcabcabc", 3, true, func(w *world, _ *votes) {
		before, err := w.nodes[0].admin.Ring(w.within(patience))
		w.must(err)
		for _, n := range w.nodes {
			n.disk.free.Store(minFreeBytes + 100<<10) // holds the copies up, as large partitions would
		}
		for _, n := range w.nodesInZone("c") {
			w.kill(n, true)
		}
		w.pass(zoneDeadAfter + 15*time.Second)
		for _, n := range w.nodesInZone("c") {
			w.start(n)
		}
		w.pass(10 * time.Second)
		if !w.makeWhole() {
			return
		}
		after, err := w.nodes[0].admin.Ring(w.within(patience))
		w.must(err)
		moved := 0
		for p, now := range after.Partitions {
			moved += len(slices.DeleteFunc(now.Replicas, func(name string) bool { return slices.Contains(before.Partitions[p].Replicas, name) }))
		}
		if moved > 0 {
			w.fail("%d of %d replicas have moved", moved, 3*zonePartitions)
		}
	})
}

// replicaIDs returns the raft IDs of the members of all groups.
func (w *world) replicaIDs() map[ring.PartitionID][]replica.ID {
	ids := make(map[ring.PartitionID][]replica.ID)
	for _, n := range w.filter((*node).running) {
		e := partOf[executor.Executor](n.process, "executor")
		w.must(e.Wait(w.within(patience), func(wk *worker.Worker) {
			for p := range ring.PartitionID(zonePartitions) {
				if m, ok := wk.Members(p); ok {
					ids[p] = slices.Sorted(slices.Values(m.Current))
				}
			}
		}))
	}
	return ids
}

// Each case ends with the members of its start. So the replicas and their leaders must be where they were, and the cluster regrouped. A
// replica with a new ID was copied.
func TestPlacementReturnsWithItsNodes(t *testing.T) {
	tier.Search(t)
	holdCopiesUp := func(w *world, nodes []*node) {
		for _, n := range nodes {
			n.disk.free.Store(minFreeBytes + 100<<10)
		}
		w.pass(5 * time.Second) // until they have measured that
	}
	oneByOne := func(w *world) {
		for _, n := range w.nodesInZone("c") {
			w.kill(n, true)
			w.pass(3 * time.Second)
		}
		w.pass(zoneDeadAfter + 15*time.Second)
		for _, n := range slices.Backward(w.nodesInZone("c")) {
			w.start(n)
			w.pass(5 * time.Second)
		}
	}
	for _, c := range []struct {
		name        string
		least, most int // copies that stay
		absence     func(*world)
	}{
		{"no copy has arrived", 0, 0, func(w *world) {
			holdCopiesUp(w, w.nodes)
			oneByOne(w)
		}},
		{"some copies have arrived", 1, zonePartitions - 1, func(w *world) {
			holdCopiesUp(w, w.filter(func(n *node) bool { return n.zone != "a" }))
			oneByOne(w)
		}},
		{"all copies have arrived", zonePartitions, zonePartitions, oneByOne},
		{"a drain is undone", 0, 0, func(w *world) {
			holdCopiesUp(w, w.nodes)
			n := w.nodes[2]
			w.drainNode(n)
			w.pass(5 * time.Second)
			_, err := n.admin.RefillNode(w.within(patience), n.name)
			w.must(err)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			zoneScript(t, "abcabcabc", 3, true, func(w *world, v *votes) {
				before, err := w.nodes[0].admin.Ring(w.within(patience))
				w.must(err)
				ids := w.replicaIDs()
				c.absence(w)
				if !w.makeWhole() {
					return
				}
				v.watchUntilSettled()
				err = w.await(func() error {
					after, err := w.nodes[0].admin.Ring(w.within(patience))
					if err == nil && !reflect.DeepEqual(after.Partitions, before.Partitions) {
						err = fmt.Errorf("the partitions are at %v, and were at %v", after.Partitions, before.Partitions)
					}
					return err
				})
				if err != nil {
					w.fail("%v", err)
				}
				copies := 0
				for p, now := range w.replicaIDs() {
					copies += len(slices.DeleteFunc(now, func(id replica.ID) bool { return slices.Contains(ids[p], id) }))
				}
				if copies < c.least || copies > c.most {
					w.fail("%d replicas were copied, want %d to %d", copies, c.least, c.most)
				}
			})
		})
	}
}
