// Package leaders decides which replica should lead a group. It has no clock, network or goroutine. Package balancer measures, and
// the worker transfers the leaderships.
//
// The rule has three parts. An earlier one wins.
//
//  1. Health. A sick node leads only groups that no other voter can lead. A node is sick if its fsyncs, its links or its lost
//     leaderships are bad, and several times worse than those of most other nodes (Judge). So if most nodes are slow, none is sick.
//  2. Load. A node that leads much more than its share of the requests gives busy partitions to their other replicas (Balance).
//  3. Equal counts. Every other partition is led by the first replica of its placement, which spreads leaders by weight.
//
// Rank applies the results to one group. All of this are hints: nodes that disagree cause needless transfers, never a wrong answer.
//
// Nothing moves back and forth, since the way back has a lower limit than the way there, and a node stays sick for a probation.
package leaders

import (
	"slices"

	"github.com/ringkv/ringkv/ring"
)

// Advice is what the leaders of all groups follow. The zero value leaves the placement as it is.
type Advice struct {
	Sick  []ring.NodeID // ascending
	Moved Moved
}

// Moved names the leaders of the partitions that are not led by their placement's choice, because of their load.
type Moved map[ring.PartitionID]ring.NodeID

// IsSick reports whether a node is sick.
func (a Advice) IsSick(id ring.NodeID) bool { return slices.Contains(a.Sick, id) }

// Rank returns the replicas that are placed for p in the order in which they should lead. It does not change placed, and may return it.
func Rank[R interface{ Node() ring.NodeID }](a Advice, p ring.PartitionID, placed []R) []R {
	moved, isMoved := a.Moved[p]
	if !isMoved && len(a.Sick) == 0 {
		return placed
	}
	class := func(r R) int {
		switch {
		case a.IsSick(r.Node()):
			return 2
		case r.Node() == moved:
			return 0
		}
		return 1
	}
	ranked := slices.Clone(placed)
	slices.SortStableFunc(ranked, func(x, y R) int { return class(x) - class(y) })
	return ranked
}
