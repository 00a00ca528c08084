//go:build unix

package wholetest

import (
	"fmt"
	"runtime/metrics"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// limit is the time in which something must end while there is no fault: a fixed time for the nodes' timers, and round trips.
type limit struct {
	fixed      time.Duration
	roundTrips int
}

// The limits. DESIGN.md has them as a table.
var (
	snapshotLimit = limit{3 * time.Second, 60}
	backupLimit   = limit{5 * time.Second, 100}
	actionLimit   = limit{30 * time.Second, 100} // until the cluster is whole
)

// roundTripsOfACopy are added to actionLimit for each replica that the busiest node receives.
const roundTripsOfACopy = 5

// roundTrip is the longest of the run, with an fsync at each end.
func (w *world) roundTrip() time.Duration {
	return w.distances.longest + 4*w.shape.latency + 2*w.shape.fsync
}

func (w *world) timeOf(l limit) time.Duration {
	return l.fixed + time.Duration(l.roundTrips)*w.roundTrip()
}

// inTime fails the run unless do succeeds within a limit. It reports whether it has.
func (w *world) inTime(what string, l limit, do func(within time.Duration) error) bool {
	began, cpu := w.now(), cpuTime()
	err := do(w.timeOf(l))
	took := w.now() - began
	if !w.failed() && (err != nil || took > w.timeOf(l)) {
		w.fail("%s, without a fault: after %v of %v and %d round trips of %v: %v", what, took, l.fixed, l.roundTrips, w.roundTrip(), err)
		w.describe()
	}
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(heap)
	w.event("%s: %.1f s of %.1f s, %d round trips; %.1f s of CPU, %d MiB of heap",
		what, took.Seconds(), w.timeOf(l).Seconds(), took/w.roundTrip(), (cpuTime() - cpu).Seconds(), heap[0].Value.Uint64()>>20)
	w.add("judged in time: "+what, 1)
	return !w.failed()
}

// wholeInTime requires that the cluster becomes whole after an action by which one node receives so many replicas.
func (w *world) wholeInTime(what string, copies int, action func() error) bool {
	l := limit{actionLimit.fixed, actionLimit.roundTrips + roundTripsOfACopy*copies}
	ended := w.inTime(what, l, func(within time.Duration) error {
		end := time.Now().Add(within)
		if err := action(); err != nil {
			return err
		}
		return w.awaitUntil(end, w.checkWhole)
	})
	w.changed, w.destroyed = false, false
	return ended
}

// share is the most replicas that a node has, if each partition has so many. In a zone of its own, a node has one of each partition.
func (w *world) share(replicas int) int {
	takers, inZone := w.filter((*node).takesReplicas), map[string]int{}
	for _, n := range takers {
		inZone[n.zone]++
	}
	most := w.shape.partitions * replicas / len(takers)
	for _, nodes := range inZone {
		most = max(most, w.shape.partitions*replicas/len(inZone)/nodes)
	}
	return min(most+1, w.shape.partitions)
}

func (w *world) formInTime() bool {
	copies := w.shape.partitions * w.replicas // nodes that join one by one move replicas again and again
	if w.shape.expect {
		copies = 0
	}
	return w.wholeInTime("the cluster forms", copies, func() error { w.form(); return nil })
}

// takeNode also reads while the replicas move.
func (w *world) takeNode() {
	w.wholeInTime("a node joins", w.share(w.replicas), func() error {
		w.join()
		w.pass(2 * time.Second)
		w.readInTime()
		return nil
	})
}

// ask tells the oldest node once what the operator wants of n.
func (w *world) ask(n *node) error { return w.tellAt(w.filter((*node).takesReplicas)[0], n, n.name) }

func (w *world) removeNode() {
	n := w.any((*node).takesReplicas)
	n.removed = true
	w.wholeInTime("a node is removed", w.share(w.replicas), func() error { return w.ask(n) })
}

func (w *world) drainAndRefill() {
	n := w.any((*node).takesReplicas)
	if n.drained = true; w.wholeInTime("a node is drained", w.share(w.replicas), func() error { return w.ask(n) }) {
		n.drained = false
		w.wholeInTime("a drain is undone", w.share(w.replicas), func() error { return w.ask(n) })
	}
}

// changeReplicasInTime adds a replica to each partition if there is a node for it, and otherwise takes one away.
func (w *world) changeReplicasInTime() {
	takers := w.filter((*node).takesReplicas)
	to := w.replicas + 1
	if to > min(5, len(takers)) {
		to = min(w.replicas, len(takers)) - 1
	}
	w.wholeInTime("the number of replicas changes", w.share(to), func() error {
		w.event("change from %d to %d replicas", w.replicas, to)
		w.replicas = to
		return takers[0].admin.SetReplicas(w.within(patience), to)
	})
}

// readInTime takes a snapshot of all keys and a backup. Both join the histories.
func (w *world) readInTime() {
	settled := func(n *node) bool { return n.takesReplicas() && w.checkReady(n) == nil }
	w.inTime("a snapshot", snapshotLimit, func(within time.Duration) error {
		values, began := map[string][]byte{}, w.now()
		for item, err := range w.any(settled).admin.List(w.within(within), client.ListOptions{Snapshot: true}) {
			if err != nil {
				return err
			}
			values[item.Key] = item.Value
		}
		w.load.SawSnapshot(values, began, w.now())
		return nil
	})
	w.inTime("a backup", backupLimit, func(within time.Duration) error {
		at := w.any(settled)
		if err := w.backUp(at, within); err != nil {
			return fmt.Errorf("at %v: %w", at, err)
		}
		return nil
	})
}
