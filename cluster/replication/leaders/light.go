package leaders

import (
	"slices"

	"github.com/ringkv/ringkv/ring"
)

// lightRatio is how many times the weight of a light replica another replica of its group has. Package ring has the same number, and never
// prefers a light replica as the leader.
const lightRatio = 100

// Weights are those of the members. nil says that no replica is light.
type Weights map[ring.NodeID]uint32

// IfUneven returns w if some replica can be light, or else nil.
func (w Weights) IfUneven() Weights {
	var heaviest uint32
	for _, weight := range w {
		heaviest = max(heaviest, weight)
	}
	for _, weight := range w {
		if weight <= heaviest/lightRatio {
			return w
		}
	}
	return nil
}

// Light returns the nodes of the light replicas of a group.
func Light[R interface{ Node() ring.NodeID }](w Weights, placed []R) (light []ring.NodeID) {
	if w == nil {
		return nil
	}
	for _, r := range placed {
		if slices.ContainsFunc(placed, func(other R) bool { return w[r.Node()] <= w[other.Node()]/lightRatio }) {
			light = append(light, r.Node())
		}
	}
	return light
}
