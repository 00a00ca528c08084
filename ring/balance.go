package ring

import "slices"

// rebalancePass says which nodes may lose slots and which may gain some. No node may do both in one pass.
type rebalancePass struct {
	isSource func(v uint16) bool     // v may lose a slot
	priority func(v uint16) priority // of v as a target
}

// priority is the order in which nodes gain slots.
type priority uint8

const (
	notTarget priority = iota
	highPriority
	mediumPriority
	lowPriority
)

// balance assigns all slots and moves slots until every node has its share rounded down or up. To move few slots, it works in this
// order:
//
//  1. Empty slots, and slots of nodes above their share, go to nodes below their share rounded down.
//  2. The rest of them goes to nodes below their share rounded up: first to the newest node that had nothing, then to other nodes
//     that had nothing, then to all others. The newest comes first because an old node may have nothing since its share is below 1.
//  3. Nodes above their share rounded down give slots to nodes that are still below theirs.
//
// For leaders the rules may allow no such allocation (DESIGN.md). Then slack grows until step 2 succeeds, so the largest excess
// over a share is minimal.
func (a *allocation) balance() {
	for {
		a.rebalance(rebalancePass{isSource: a.aboveCeiling, priority: a.fillFloor})
		a.rebalance(rebalancePass{isSource: a.aboveCeiling, priority: a.fillCeiling})
		if a.balanced() {
			break
		}
		a.slack++
	}
	a.rebalance(rebalancePass{isSource: a.aboveFloor, priority: a.fillFloor})
}

// aboveCeiling reports whether v has more than its share rounded up, plus slack.
func (a *allocation) aboveCeiling(v uint16) bool { return a.count[v] > a.shares[v].hi()+a.slack }
func (a *allocation) aboveFloor(v uint16) bool   { return a.count[v] > a.shares[v].lo }

// fillFloor makes the nodes below their share rounded down targets.
func (a *allocation) fillFloor(v uint16) priority {
	if a.count[v] < a.shares[v].lo {
		return highPriority
	}
	return notTarget
}

// fillCeiling makes the nodes below their share rounded up, plus slack, targets.
func (a *allocation) fillCeiling(v uint16) priority {
	switch {
	case a.count[v] >= a.shares[v].hi()+a.slack:
		return notTarget
	case int(v) == a.newestEmpty:
		return highPriority
	case a.wasEmpty[v]:
		return mediumPriority
	}
	return lowPriority
}

// balanced reports whether all slots have a node and no node is above its share and the slack.
func (a *allocation) balanced() bool {
	return !a.hasSource(rebalancePass{isSource: a.aboveCeiling})
}

// rebalance makes all direct moves that the pass allows, then chains of moves until there are none left. If the degree has fallen,
// it makes only chains: these prefer the holders that trim has removed, which need no copy.
func (a *allocation) rebalance(pass rebalancePass) {
	for _, lowest := range []priority{highPriority, mediumPriority, lowPriority} {
		for !a.shrinks && a.moveDirectly(pass, lowest) {
		}
	}
	if _, left := a.targets(pass, lowPriority); left == 0 || !a.hasSource(pass) {
		return
	}
	s := newSearch(a, pass)
	for s.next() {
	}
}

// moveDirectly moves slots to the targets of at least the given priority. It follows the partitions' preferences: first every
// partition's first choice, then the second choices, and so on. It reports whether it moved anything.
func (a *allocation) moveDirectly(pass rebalancePass, lowest priority) bool {
	targets, left := a.targets(pass, lowest)
	if !a.hasSource(pass) {
		return false
	}
	moved := false
	for choice := 0; left > 0 && choice < len(targets); choice++ {
		for p, nodes := range a.preferences {
			if choice >= len(nodes) || !targets[nodes[choice]] {
				continue
			}
			v := nodes[choice]
			if !a.tryMove(pass, p, v) {
				continue
			}
			moved = true
			if pass.priority(v) == notTarget { // only v can have changed: a source never becomes a target in the same pass
				targets[v] = false
				left--
			}
		}
	}
	return moved
}

// targets marks and counts the targets of at least the given priority.
func (a *allocation) targets(pass rebalancePass, lowest priority) (marked []bool, n int) {
	marked = make([]bool, len(a.count))
	for v := range marked {
		if p := pass.priority(uint16(v)); p != notTarget && p <= lowest {
			marked[v] = true
			n++
		}
	}
	return marked, n
}

// hasSource reports whether there is an empty slot, or a node that may lose one.
func (a *allocation) hasSource(pass rebalancePass) bool {
	for v := range a.count {
		if pass.isSource(uint16(v)) {
			return true
		}
	}
	return a.empty > 0
}

// tryMove gives v a slot in p: an empty one, or that of the source furthest above its share.
func (a *allocation) tryMove(pass rebalancePass, p int, v uint16) bool {
	if a.held[v].has(p) {
		return false
	}
	if a.incomplete(p) {
		if !a.zoneHasRoom(p, v) {
			return false
		}
		a.add(p, v)
		return true
	}
	u, found := a.sourceIn(pass, p, v)
	if found {
		a.drop(p, u)
		a.add(p, v)
	}
	return found
}

// sourceIn returns the holder of p that v should replace.
func (a *allocation) sourceIn(pass rebalancePass, p int, v uint16) (best uint16, found bool) {
	hasRoom := a.zoneHasRoom(p, v)
	for _, u := range a.holders[p] {
		if pass.isSource(u) && !a.isPinned(p, u) && (hasRoom || a.zone[u] == a.zone[v]) && (!found || a.surplus(u, best) > 0) {
			best, found = u, true
		}
	}
	return best, found
}

// sources returns the nodes that may lose slots, those furthest above their share first.
func (a *allocation) sources(pass rebalancePass) []uint16 {
	var nodes []uint16
	for v := range a.count {
		if pass.isSource(uint16(v)) {
			nodes = append(nodes, uint16(v))
		}
	}
	slices.SortStableFunc(nodes, func(u, v uint16) int { return a.surplus(v, u) })
	return nodes
}
