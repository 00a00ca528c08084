package writeback

// tag is the upper half of a key's hash.
type tag uint32

const tagBits = 32

// table is the hash table of a memtable. It maps a tag to the newest entry with that tag; the entries of one tag are a linked
// list. It uses open addressing with linear probing, which is faster than Go's map: eight slots share a cache line, and put
// needs one search for the old entry and the place of the new one.
type table struct {
	slots []slot // their number is a power of two
	shift uint   // tag >> shift is the first slot for the tag
	used  int
}

// slot is free if it has no entry.
type slot struct {
	tag   tag
	entry ref
}

const (
	slotBytes = 8
	minShift  = tagBits - 6
)

// newTable returns a table that has room for n tags before it grows.
func newTable(n int) table {
	t := table{shift: minShift}
	for t.maxUsed() <= n {
		t.shift--
	}
	t.slots = make([]slot, 1<<(tagBits-t.shift))
	return t
}

// maxUsed is the number of used slots at which the table grows, so that searches stay short.
func (t *table) maxUsed() int { return 1 << (tagBits - t.shift) / 8 * 5 }

// get returns the newest entry with a tag, or 0 if there is none.
func (t *table) get(of tag) ref { return t.slots[t.find(of)].entry }

// warm brings the first slot of a tag into the processor's cache. The reads of a loop of such calls overlap, whereas each search
// would wait for the memory by itself.
func (t *table) warm(of tag) { t.slots[of>>t.shift].load() }

// find returns the slot of a tag, or a free slot if it has none.
func (t *table) find(of tag) int {
	at := int(of >> t.shift)
	for t.slots[at].entry != 0 && t.slots[at].tag != of {
		at = (at + 1) & (len(t.slots) - 1)
	}
	return at
}

// slot returns the slot of a tag. If it is free, the caller must set its entry. The pointer is valid until the next call.
func (t *table) slot(of tag) *slot {
	if t.used >= t.maxUsed() {
		t.grow()
	}
	s := &t.slots[t.find(of)]
	if s.entry == 0 {
		s.tag = of
		t.used++
	}
	return s
}

func (t *table) grow() {
	old := t.slots
	t.slots = make([]slot, 2*len(old))
	t.shift--
	for _, s := range old {
		if s.entry != 0 {
			t.slots[t.find(s.tag)] = s
		}
	}
}

func (t *table) clear() {
	clear(t.slots)
	t.used = 0
}
