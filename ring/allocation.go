package ring

import (
	"math/bits"
	"slices"
)

// bitset is a set of partitions.
type bitset []uint64

func (b bitset) has(p int) bool { return b[p>>6]&(1<<(p&63)) != 0 }
func (b bitset) set(p int)      { b[p>>6] |= 1 << (p & 63) }
func (b bitset) clear(p int)    { b[p>>6] &^= 1 << (p & 63) }

// each calls f for every partition of the set, ascending.
func (b bitset) each(f func(p int)) {
	for i, word := range b {
		for ; word != 0; word &= word - 1 {
			f(i<<6 + bits.TrailingZeros64(word))
		}
	}
}

// rules are the constraints of an allocation. A partition has slots, each on another node. A slot is a replica or, with degree 1
// and preferences limited to the replicas, the leadership.
type rules struct {
	degree      int        // slots of each partition
	preferences [][]uint16 // by partition: the nodes that may have a slot, best first
	zone        []int      // by node
	zoneNodes   [][]uint16 // by zone: its nodes
	zoneLimit   int        // maximum slots of one partition in one zone
	shares      []share    // by node, in slots
}

// allocation assigns the slots of partitions to nodes.
type allocation struct {
	rules
	holders     [][]uint16 // by partition: the nodes with a slot, in the order they got it
	held        []bitset   // by node: its partitions
	previous    []bitset   // by node: the partitions it had in the previous placement; getting one back copies no data
	wasEmpty    []bool     // by node: it had no partition in the previous placement
	newestEmpty int        // the node with the highest ID among those, or none; IDs are given in ascending order
	count       []int      // by node: its slots
	inZone      []uint16   // slots, by partition*zones+zone
	empty       int        // slots without a node; valid after trim
	shrinks     bool       // the degree has fallen; valid after trim
	slack       int        // how many slots above its share a node may have; see balance
	pinned      []uint16   // by partition: a holder that no move replaces; nil if there are none
}

func newAllocation(r rules) *allocation {
	q, nodes := len(r.preferences), len(r.shares)
	a := &allocation{
		rules:    r,
		holders:  make([][]uint16, q),
		held:     newBitsets(nodes, q),
		previous: newBitsets(nodes, q),
		wasEmpty: slices.Repeat([]bool{true}, nodes),
		count:    make([]int, nodes),
		inZone:   make([]uint16, q*len(r.zoneNodes)),
	}
	slots := make([]uint16, q*r.degree)
	for p := range a.holders {
		a.holders[p] = slots[p*r.degree : p*r.degree : (p+1)*r.degree]
	}
	a.newestEmpty = nodes - 1
	a.empty = q * r.degree
	return a
}

func newBitsets(n, size int) []bitset {
	words := (size + 63) / 64
	return slices.Collect(slices.Chunk(make(bitset, n*words), words))
}

// addPrevious gives node v the slot in p that it has in the previous placement. p may get too many holders; trim corrects that.
func (a *allocation) addPrevious(p int, v uint16) {
	if a.held[v].has(p) {
		return
	}
	a.previous[v].set(p)
	a.wasEmpty[v] = false
	for a.newestEmpty >= 0 && !a.wasEmpty[a.newestEmpty] {
		a.newestEmpty--
	}
	a.add(p, v)
}

func (a *allocation) add(p int, v uint16) {
	a.holders[p] = append(a.holders[p], v)
	a.held[v].set(p)
	a.count[v]++
	a.empty--
	a.inZone[a.cell(p, v)]++
}

func (a *allocation) drop(p int, v uint16) {
	i := slices.Index(a.holders[p], v)
	a.holders[p] = slices.Delete(a.holders[p], i, i+1)
	a.held[v].clear(p)
	a.count[v]--
	a.empty++
	a.inZone[a.cell(p, v)]--
}

func (a *allocation) cell(p int, v uint16) int { return p*len(a.zoneNodes) + a.zone[v] }

// zoneHasRoom reports whether the zone of v may have another slot of p.
func (a *allocation) zoneHasRoom(p int, v uint16) bool {
	return int(a.inZone[a.cell(p, v)]) < a.zoneLimit
}

// isPinned reports whether v must keep its slot in p.
func (a *allocation) isPinned(p int, v uint16) bool { return a.pinned != nil && a.pinned[p] == v }

// incomplete reports whether p has slots without a node.
func (a *allocation) incomplete(p int) bool { return len(a.holders[p]) < a.degree }

// copyCost is the number of copies of p's data that are needed to give v a slot: 0 if v had one in the previous placement, else 1.
func (a *allocation) copyCost(p int, v uint16) int {
	if a.previous[v].has(p) {
		return 0
	}
	return 1
}

// trim removes holders from partitions that have too many, in total or in one zone.
func (a *allocation) trim() {
	for p := range a.holders {
		a.shrinks = a.shrinks || len(a.holders[p]) > a.degree
		for {
			v, found := a.surplusHolder(p)
			if !found {
				break
			}
			a.drop(p, v)
		}
	}
}

// surplusHolder returns the holder to remove from p, if p has too many. Holders in a crowded zone go first, and among them those furthest
// above their share. If the degree has fallen, the first holder stays: it leads, so it has all writes.
func (a *allocation) surplusHolder(p int) (worst uint16, found bool) {
	crowded := func(v uint16) bool { return int(a.inZone[a.cell(p, v)]) > a.zoneLimit }
	many, anyCrowded := len(a.holders[p]) > a.degree, slices.ContainsFunc(a.holders[p], crowded)
	for i, v := range a.holders[p] {
		mayGo := (crowded(v) || many && !anyCrowded) && (i > 0 || !a.shrinks)
		if mayGo && (!found || a.surplus(v, worst) > 0) {
			worst, found = v, true
		}
	}
	return worst, found
}

// surplus compares two nodes by how far they are above their shares. It is positive if u is further above than v.
func (a *allocation) surplus(u, v uint16) int {
	su, sv := a.shares[u], a.shares[v]
	if d := (a.count[u] - su.lo) - (a.count[v] - sv.lo); d != 0 {
		return d
	}
	return ratio{sv.rem, sv.den}.compare(ratio{su.rem, su.den})
}
