package raftlog

import (
	"cmp"
	"slices"
)

// location is the position of an entry in a segment. During recovery, segment 0 means that the location is not known yet.
type location struct {
	term    uint64
	segment uint32
	off     uint32 // of the operation
	size    uint32 // of the entry's data, in bytes
}

func (l location) bytes() int64 { return entryHeaderBytes + int64(l.size) }

// group is the state of one raft group. Entry compactedIndex+1+i is at locations[i].
type group struct {
	id             GroupID
	state          HardState
	hasState       bool
	compactedIndex uint64
	compactedTerm  uint64
	locations      []location
	bytes          int64 // size of the entries in the log
}

func (g *group) last() uint64 { return g.compactedIndex + uint64(len(g.locations)) }

// at returns the location of an entry, which must be above compactedIndex and at most last.
func (g *group) at(index uint64) *location { return &g.locations[index-g.compactedIndex-1] }

func (g *group) lastTerm() uint64 { return g.term(g.last()) }

func (g *group) term(index uint64) uint64 {
	if index == g.compactedIndex {
		return g.compactedTerm
	}
	return g.at(index).term
}

// known reports whether there is anything to record in a checkpoint.
func (g *group) known() bool { return g.hasState || g.compactedIndex > 0 || len(g.locations) > 0 }

func (g *group) checkpoint() checkpoint {
	return checkpoint{
		state: g.state, hasState: g.hasState,
		compactedIndex: g.compactedIndex, compactedTerm: g.compactedTerm, last: g.last(),
	}
}

// index locates the entries of all groups, and counts the live entries of each segment.
type index struct {
	groups  []*group       // in order of creation
	slots   []*group       // the same by slotOf, or nil. raft looks up its group several times for each message.
	usage   map[uint32]int // by segment, the entries that can still be read
	entries int
	bytes   int64
}

func newIndex() *index {
	return &index{usage: make(map[uint32]int)}
}

// slotOf returns the position of a group in index.slots. The metadata group has the highest ID, which wraps to 0, so the slice stays short.
func slotOf(id GroupID) int { return int(id + 1) }

// find returns a group, or nil if there is none.
func (x *index) find(id GroupID) *group {
	if at := slotOf(id); at < len(x.slots) {
		return x.slots[at]
	}
	return nil
}

// group returns a group, which it creates if needed.
func (x *index) group(id GroupID) *group {
	g := x.find(id)
	if g == nil {
		g = &group{id: id}
		for len(x.slots) <= slotOf(id) {
			x.slots = append(x.slots, nil)
		}
		x.groups, x.slots[slotOf(id)] = append(x.groups, g), g
	}
	return g
}

// sorted returns all known groups by ID.
func (x *index) sorted() []*group {
	list := slices.SortedFunc(slices.Values(x.groups), func(a, b *group) int { return cmp.Compare(a.id, b.id) })
	return slices.DeleteFunc(list, func(g *group) bool { return !g.known() })
}

// count adds an entry to the counters, or removes it if sign is -1.
func (x *index) count(g *group, l location, sign int) {
	if l.segment == 0 {
		return
	}
	x.usage[l.segment] += sign
	x.entries += sign
	x.bytes += int64(sign) * l.bytes()
	g.bytes += int64(sign) * l.bytes()
}

// append adds entry i of g, and first drops the entries from i on.
func (x *index) append(g *group, i uint64, l location) error {
	if i <= g.compactedIndex || i > g.last()+1 {
		return invalid("group %d: entry %d appended to entries %d to %d", g.id, i, g.compactedIndex+1, g.last())
	}
	x.truncate(g, i)
	if l.term < g.lastTerm() {
		return invalid("group %d: entry %d has term %d after term %d", g.id, i, l.term, g.lastTerm())
	}
	g.locations = append(g.locations, l)
	x.count(g, l, 1)
	return nil
}

// truncate drops g's entries from i on. i must be above the compacted index.
func (x *index) truncate(g *group, i uint64) {
	keep := i - g.compactedIndex - 1
	for _, l := range g.locations[keep:] {
		x.count(g, l, -1)
	}
	g.locations = g.locations[:keep]
}

// move changes the location of entry i of g to l.
func (x *index) move(g *group, i uint64, l location) error {
	if i <= g.compactedIndex || i > g.last() {
		return invalid("group %d: moved entry %d is not among %d to %d", g.id, i, g.compactedIndex+1, g.last())
	}
	old := g.at(i)
	if old.segment != 0 && (old.term != l.term || old.size != l.size) {
		return invalid("group %d: moved entry %d is not the one that was there", g.id, i)
	}
	x.count(g, *old, -1)
	*old = l
	x.count(g, l, 1)
	return nil
}

// reset drops all entries of g. Its log continues after index i.
func (x *index) reset(g *group, i, term uint64) {
	x.truncate(g, g.compactedIndex+1)
	g.locations = nil
	g.compactedIndex, g.compactedTerm = i, term
}

// compact drops the entries of g up to i. If less than half remain, it copies them, which frees the memory of the others at a
// constant cost for each entry.
func (x *index) compact(g *group, i, term uint64) error {
	if i <= g.compactedIndex {
		return nil
	}
	if i > g.last() {
		return invalid("group %d: compaction to %d above its last entry %d", g.id, i, g.last())
	}
	n := i - g.compactedIndex
	for _, l := range g.locations[:n] {
		x.count(g, l, -1)
	}
	rest := g.locations[n:]
	if uint64(len(rest)) < n {
		rest = append(make([]location, 0, len(rest)+len(rest)/4), rest...)
	}
	g.locations, g.compactedIndex, g.compactedTerm = rest, i, term
	return nil
}

// setState replaces the hard state of g. It refuses a state that contradicts the current one (Batch.SetHardState).
func setState(g *group, s HardState) error {
	old := g.state
	switch {
	case !g.hasState:
	case s.Replica < old.Replica:
		return invalid("group %d: replica %d after replica %d", g.id, s.Replica, old.Replica)
	case s.Replica > old.Replica:
	case old.Removed && !s.Removed:
		return invalid("group %d: replica %d was removed", g.id, s.Replica)
	case s.Term < old.Term:
		return invalid("group %d: term %d after term %d", g.id, s.Term, old.Term)
	case s.Term == old.Term && old.Vote != 0 && s.Vote != old.Vote:
		return invalid("group %d: second vote, for %d after %d, in term %d", g.id, s.Vote, old.Vote, s.Term)
	}
	g.state, g.hasState = s, true
	return nil
}

// apply applies an operation of the record at offset base of a segment. It ignores trims and checkpoints.
func (x *index) apply(o *op, checkpoints []checkpoint, segment uint32, base int64) error {
	g := x.group(o.group)
	at := location{term: o.term, segment: segment, off: uint32(base) + o.off, size: o.size}
	switch o.kind {
	case kindEntry:
		return x.append(g, o.index, at)
	case kindMoved:
		return x.move(g, o.index, at)
	case kindHardState:
		return setState(g, checkpoints[o.checkpoint].state)
	case kindReset:
		x.reset(g, o.index, o.term)
	case kindCompact:
		return x.compact(g, o.index, o.term)
	case kindRemove:
		x.reset(g, 0, 0)
	}
	return nil
}
