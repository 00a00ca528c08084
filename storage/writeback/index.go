package writeback

import (
	"sync/atomic"
)

// index is the hash table of the cache. It has shards, which grow one by one. So the largest cache moves at most 100,000 slots while
// readers and the writer wait.
type index struct {
	shards [indexShards]shard
	used   int
}

const (
	indexShards   = 256
	firstSlotBits = 3
)

func newIndex() *index {
	x := new(index)
	for i := range x.shards {
		x.shards[i] = shard{slots: make([]slot, 1<<firstSlotBits), shift: tagBits - firstSlotBits}
	}
	return x
}

// of returns the shard of a tag. The low bits select it, and the high ones the slot.
func (x *index) of(t tag) *shard { return &x.shards[t%indexShards] }

// slot returns a slot in the shard of a tag.
func (x *index) slot(t tag, at int) *slot { return &x.of(t).slots[at] }

// warm is like table.warm.
func (x *index) warm(t tag) { x.slot(t, x.of(t).start(t)).load() }

// set sets the entry of a slot. It keeps the referenced bit. Slot numbers are no longer valid afterwards.
func (x *index) set(t tag, at int, r ref) {
	sh, s := x.of(t), x.slot(t, at)
	if s.entry == 0 {
		x.used++
		sh.used++
	}
	*s = slot{t, r | s.entry&referenced}
	if sh.used > len(sh.slots)*11/16 { // the cache fills five eighths of all slots, and some shards get more than others
		sh.grow()
	}
}

// remove frees a slot. Slot numbers are no longer valid afterwards.
func (x *index) remove(t tag, at int) {
	x.of(t).remove(at)
	x.used--
}

// shard is like table, but every key has its own slot, and slots can be removed.
type shard struct {
	slots []slot
	shift uint // tag >> shift is the first slot for the tag
	used  int
}

// referenced is the bit of a slot's ref that says that the entry was read. Several readers may set it at once.
const referenced ref = 1 << 31

func (s *slot) load() ref      { return ref(atomic.LoadUint32((*uint32)(&s.entry))) }
func (s *slot) setReferenced() { atomic.OrUint32((*uint32)(&s.entry), uint32(referenced)) }

// start is the first slot for a tag. A search continues with the next slots and ends at a free one.
func (x *shard) start(t tag) int { return int(t >> x.shift) }

func (x *shard) next(at int) int { return (at + 1) & (len(x.slots) - 1) }

// findRef returns the slot that refers to r, or -1 if there is none.
func (x *shard) findRef(t tag, r ref) int {
	for at := x.start(t); x.slots[at].entry != 0; at = x.next(at) {
		if x.slots[at].entry&^referenced == r {
			return at
		}
	}
	return -1
}

func (x *shard) grow() {
	old := x.slots
	x.slots = make([]slot, 2*len(old))
	x.shift--
	for _, s := range old {
		if s.entry == 0 {
			continue
		}
		at := x.start(s.tag)
		for x.slots[at].entry != 0 {
			at = x.next(at)
		}
		x.slots[at] = s
	}
}

// remove frees a slot, and moves later slots up so that searches still find them.
func (x *shard) remove(at int) {
	for next := x.next(at); x.slots[next].entry != 0; next = x.next(next) {
		mask := len(x.slots) - 1
		if way := (next - x.start(x.slots[next].tag)) & mask; way >= (next-at)&mask {
			x.slots[at] = x.slots[next]
			at = next
		}
	}
	x.slots[at] = slot{}
	x.used--
}
