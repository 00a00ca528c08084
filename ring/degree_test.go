package ring

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
)

// TestAnotherNumberOfReplicas shows that the guarantees hold after any change of the number of replicas.
func TestAnotherNumberOfReplicas(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		q, members := drawPartitions(t), drawMembers(t, 12)
		var pl Placement
		for _, n := range rapid.SliceOfN(rapid.IntRange(1, 9), 2, 4).Draw(t, "N") {
			next := mustPlace(t, q, n, members, pl)
			checkShape(t, q, n, members, next)
			checkBalance(t, q, n, members, next)
			checkPure(t, q, n, members, pl, next)
			pl = next
		}
	})
}

// TestCopiesForAnotherNumber shows that equal nodes copy only the additional replicas, and nothing if the number falls.
func TestCopiesForAnotherNumber(t *testing.T) {
	const q = 64
	for _, tt := range []struct{ nodes, zones int }{{5, 1}, {6, 1}, {7, 1}, {12, 1}, {5, 3}, {6, 3}, {9, 3}, {6, 2}, {5, 5}} {
		members := equalMembers(tt.nodes)
		for i := range members {
			members[i].Zone = fmt.Sprint(i % tt.zones)
		}
		pl := mustPlace(t, q, 1, members, Placement{})
		for _, n := range []int{3, 5, 3, 2, 1, 5, 1} {
			was, next := len(pl.Replicas[0]), mustPlace(t, q, n, members, pl)
			if got, want := added(pl, next, anyNode), q*max(0, n-was); got != want {
				t.Errorf("%+v, from %d to %d replicas: %d copies, want %d", tt, was, n, got, want)
			}
			pl = next
		}
	}
}
