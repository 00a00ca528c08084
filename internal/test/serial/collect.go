package serial

import (
	"fmt"
	"slices"
)

// keyHistory has all appends to one list and all reads of it.
type keyHistory struct {
	name    Key
	at      int32           // index in checker.keys
	appends []appended      // those of one transaction are adjacent, in its order
	byValue map[Value]int32 // index in appends
	views   []view
	order   []int32 // the version order: the longest list that was read, as indexes in appends
	current view    // of the transaction that walk is at
	stamp   int32   // number of the list that resolve is at
}

// appended is one append.
type appended struct {
	value Value
	txn   int32
	nth   int32 // 0 for its transaction's first append to this key
	last  bool  // the transaction's last append to this key
	pos   int32 // index in order, or absent if no other transaction read it
	stamp int32 // the last list that resolve found it in
}

// absent is the index of something that does not exist.
const absent = -1

// view is what one committed transaction read of one list. The transaction's own appends are separate: it reads them at the
// end, but others may find them at another position.
type view struct {
	txn   int32
	known bool    // it has read the list
	bad   bool    // its reads contradict each other or those of other transactions, so it gives no edges
	list  []Value // what all of its reads returned, without own
	owned int     // how many of its own appends the last read returned
	own   []Value // its appends so far
	mine  int32   // index in appends of the first of them, or absent
	refs  []int32 // list as indexes in appends, without values that are anomalies
}

// version returns how many values v read. The next append has this index in the order.
func (v *view) version() int32 { return int32(len(v.refs)) }

// precedes reports whether the append with index ref in appends has an index below pos in the order.
func (k *keyHistory) precedes(ref, pos int32) bool {
	at := k.appends[ref].pos
	return at != absent && at < pos
}

func (c *checker) key(name Key) *keyHistory {
	if k := c.byName[name]; k != nil {
		return k
	}
	k := &keyHistory{name: name, at: int32(len(c.keys)), byValue: map[Value]int32{}, current: view{txn: absent}}
	c.byName[name] = k
	c.keys = append(c.keys, k)
	return k
}

// collectAppends sets appends and byValue of all keys, and visible for committed transactions.
func (c *checker) collectAppends() error {
	c.visible = make([]bool, len(c.txns))
	for i := range c.txns {
		c.visible[i] = c.txns[i].Outcome == Committed
		for _, op := range c.txns[i].Ops {
			k := c.key(op.Key)
			if op.Kind != OpAppend {
				continue
			}
			if at, ok := k.byValue[op.Value]; ok {
				return fmt.Errorf("%w: %v and %v append %d to %s", ErrMalformed,
					c.txns[k.appends[at].txn].ID, c.txns[i].ID, op.Value, op.Key)
			}
			k.append(int32(i), op.Value)
		}
	}
	return nil
}

func (k *keyHistory) append(t int32, v Value) {
	a := appended{value: v, txn: t, last: true, pos: absent}
	if n := len(k.appends); n > 0 && k.appends[n-1].txn == t {
		k.appends[n-1].last = false
		a.nth = k.appends[n-1].nth + 1
	}
	k.byValue[v] = int32(len(k.appends))
	k.appends = append(k.appends, a)
}

// collectViews sets the views of all keys, and checks that no transaction contradicts itself.
func (c *checker) collectViews() {
	var touched []*keyHistory
	for i := range c.txns {
		if c.txns[i].Outcome != Committed {
			continue
		}
		touched = c.walk(int32(i), touched[:0])
		for _, k := range touched {
			if k.current.known {
				k.views = append(k.views, k.current)
			}
		}
	}
}

// walk goes through the operations of t. It returns the keys that t uses, with t's view as current.
func (c *checker) walk(t int32, touched []*keyHistory) []*keyHistory {
	for _, op := range c.txns[t].Ops {
		k := c.byName[op.Key]
		if k.current.txn != t {
			k.current = view{txn: t, mine: absent}
			touched = append(touched, k)
		}
		v := &k.current
		if op.Kind == OpRead {
			c.read(k, v, op.Seen)
			continue
		}
		if len(v.own) == 0 {
			v.mine = k.byValue[op.Value]
		}
		v.own = append(v.own, op.Value)
	}
	return touched
}

// read adds a read to v, unless it contradicts earlier operations of the same transaction.
func (c *checker) read(k *keyHistory, v *view, seen []Value) {
	if !v.agrees(seen) {
		v.bad = true
		c.resolve(k, v.txn, seen) // finds anomalies within the list
		c.found.note(Internal, c.sublist(v.txn), func() []string { return []string{c.sayInternal(k, v, seen)} })
		return
	}
	v.list, v.owned, v.known = seen[:len(seen)-len(v.own)], len(v.own), true
}

// agrees reports whether seen is the list that was read before, followed by the transaction's own appends.
func (v *view) agrees(seen []Value) bool {
	others := len(seen) - len(v.own)
	return others >= 0 && slices.Equal(seen[others:], v.own) && (!v.known || slices.Equal(seen[:others], v.list))
}

// resolve returns the indexes in k.appends of the values that t read. It omits and reports values that are anomalies, and marks
// the writers of the others as visible.
func (c *checker) resolve(k *keyHistory, t int32, seen []Value) []int32 {
	k.stamp++
	refs := make([]int32, 0, len(seen))
	for _, v := range seen {
		ref, ok := k.byValue[v]
		if !ok {
			c.found.note(Unwritten, c.sublist(t), func() []string { return []string{c.sayUnwritten(k, t, seen, v)} })
			continue
		}
		a := &k.appends[ref]
		switch {
		case a.stamp == k.stamp:
			c.found.note(Duplicate, c.sublist(t), func() []string { return []string{c.sayDuplicate(k, t, seen, v)} })
		case c.txns[a.txn].Outcome == Aborted:
			c.found.note(G1a, c.sublist(a.txn, t), func() []string { return []string{c.sayAborted(k, t, seen, a)} })
		default:
			a.stamp = k.stamp
			c.visible[a.txn] = true
			refs = append(refs, ref)
		}
	}
	return refs
}
