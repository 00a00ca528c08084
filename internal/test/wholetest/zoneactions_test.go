//go:build unix

package wholetest

import (
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

const (
	loseZone      = "lose-zone"
	countSurvived = "lost zones that the others had to survive"
)

// regroup asks for a regroup. Faults make the cluster refuse, so half the time a node joins and they end first.
func (w *world) regroup() bool {
	if w.rng.IntN(2) == 0 {
		w.joinOne()
		w.makeWhole()
	}
	return w.withRunning(w.regroupAt)
}

func (w *world) regroupAt(at *node) {
	plan, err := at.admin.Regroup(w.within(patience))
	w.event("regroup, asked at %v: %d replicas move, %v", at, plan.ReplicasMoved, err)
	if errors.Is(err, api.ErrInternal) {
		w.fail("regroup: %v", err)
	}
	if plan.ReplicasMoved > 0 {
		w.add("regroups that moved replicas", 1)
	}
	w.changed = w.changed || plan.ReplicasMoved > 0 || errors.Is(err, client.ErrUnknownOutcome)
}

// loseOneZone cuts the power or the network of a zone. Half the time that hits a whole cluster whose replicas have just begun to move.
// If its nodes suffice to survive any zone, the other zones must then answer for all partitions.
func (w *world) loseOneZone() bool {
	if w.shape.zones == 0 {
		return false
	}
	protected := w.rng.IntN(2) == 0 && w.flipped == nil && w.makeWhole() && w.couldSurviveZones()
	if protected {
		w.moveReplicas()
	}
	zone := w.any((*node).present).zone
	lost, others := w.nodesInZone(zone), w.filter(func(n *node) bool { return n.present() && n.zone != zone })
	if w.rng.IntN(3) == 0 {
		w.event("cut zone %s off: %v", zone, lost)
		w.cutBetween(lost, others)
	} else {
		w.event("zone %s loses its power: %v", zone, lost)
		for _, n := range lost {
			w.kill(n, true)
		}
	}
	if !protected {
		return true
	}
	w.add(countSurvived, 1)
	for _, n := range w.sample(slices.DeleteFunc(others, func(n *node) bool { return !n.running() || !n.process.isMember() })) {
		if err := w.await(func() error { return w.probe(n) }); err != nil && !w.failed() {
			w.fail("only zone %s is lost, but after %v: %v", zone, bound, err)
			w.describe()
		}
	}
	return true
}

// moveReplicas starts a regroup or up to three joins, and returns during the moves.
func (w *world) moveReplicas() {
	joins := min(w.rng.IntN(4), w.maxNodes()-len(w.nodes), w.maxPresent()-len(w.filter((*node).present)))
	for range joins {
		w.join()
	}
	if joins <= 0 {
		w.regroupAt(w.any((*node).running))
	}
	w.pass(between(w.rng, 0, 2*time.Second))
}

// couldSurviveZones reports whether replicas fit on the nodes that take them so that no zone has half of a group's votes.
func (w *world) couldSurviveZones() bool {
	takers, inZone := w.filter((*node).takesReplicas), map[string]int{}
	for _, n := range takers {
		inZone[n.zone]++
	}
	voters, room := min(w.replicas, len(takers)), 0
	for _, nodes := range inZone {
		room += min(nodes, (voters-1)/2)
	}
	return room >= voters
}
