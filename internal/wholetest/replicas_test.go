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

// The number of replicas does not change while a node is down or replicas move.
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
