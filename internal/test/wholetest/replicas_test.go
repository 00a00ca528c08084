//go:build unix

package wholetest

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// changeReplicas asks for another number of replicas. Faults often make the cluster refuse, so half the time they end first. Then it
// must agree if it has enough nodes.
func (w *world) changeReplicas() bool {
	whole := w.rng.IntN(2) == 0 && w.makeWhole()
	takers := len(w.filter((*node).takesReplicas))
	numbers := slices.DeleteFunc([]int{1, 2, 3, 3, 4, 5, 5}, func(n int) bool {
		losesMajority := (w.destroyed || w.flipped != nil) && n < 3 && !w.ruined
		return n == w.replicas || n > takers+1 || losesMajority
	})
	at := w.any((*node).running)
	if at == nil || len(numbers) == 0 {
		return false
	}
	n := pick(w.rng, numbers...)
	err := at.admin.SetReplicas(w.within(patience), n)
	w.event("change from %d to %d replicas, asked at %v: %v", w.replicas, n, at, err)
	switch {
	case whole && w.flipped == nil && (err == nil) != (n <= takers):
		w.fail("a whole cluster with %d nodes that take replicas is asked for %d: %v", takers, n, err)
	case err == nil:
		w.replicas, w.changed = n, true
		w.add("changes of the number of replicas", 1)
	case errors.Is(err, client.ErrUnknownOutcome):
		w.maybeReplicas, w.changed = append(w.maybeReplicas, w.replicas, n), true
	}
	if err == nil && len(w.maybeReplicas) > 0 {
		w.maybeReplicas = append(w.maybeReplicas, n)
	}
	return true
}

// The number of replicas does not change while a node is down, and does not rise while replicas move.
func TestRefusedChangesOfReplicas(t *testing.T) {
	script(t, func(w *world) {
		ask := func(n int, want error) {
			if err := w.nodes[0].admin.SetReplicas(w.within(patience), n); !errors.Is(err, want) {
				w.fail("ask for %d replicas: %v, want %v", n, err, want)
			}
		}
		w.kill(w.nodes[2], false)
		w.pass(10 * time.Second)
		ask(2, client.ErrReplicasRefused)
		w.makeWhole()
		ask(1, nil)
		ask(3, client.ErrChangeUnderWay)
		ask(1, nil)
		w.replicas = 1
	})
}

// The disks get low before the new replicas arrive. The way back needs no space: every partition stays where its data is.
func TestStalledChangeOfReplicasCanBeTakenBack(t *testing.T) {
	scriptOn(t, shape{nodes: 3, replicas: 1, partitions: 8}, func(w *world) {
		at := w.nodes[0].admin
		before, err := at.Ring(w.within(patience))
		w.must(err)
		w.must(at.SetReplicas(w.within(patience), 3))
		w.pass(100 * time.Millisecond)
		for _, n := range w.nodes {
			n.disk.free.Store(minFreeBytes * 3 / 4)
		}
		w.pass(10 * time.Second)
		if moves, err := at.Moves(w.within(patience)); len(moves) == 0 {
			w.fail("the change has not stalled: %v", err)
		}
		if err := at.SetReplicas(w.within(patience), 1); err != nil {
			w.fail("back to 1 replica: %v", err)
			return
		}
		w.pass(20 * time.Second)
		if moves, err := at.Moves(w.within(patience)); err != nil || len(moves) > 0 {
			w.fail("with low disks the way back does not end: %+v, %v", moves, err)
		}
		after, err := at.Ring(w.within(patience))
		w.must(err)
		for p, place := range after.Partitions {
			if was := before.Partitions[p].Replicas; !slices.Equal(place.Replicas, was) {
				w.fail("partition %d was on %v, and is on %v", p, was, place.Replicas)
			}
		}
	})
}
