// Package locktable holds the locks on keys and ranges of a partition's transactions in memory.
//
// The goroutine that applies log entries owns the Table. Other goroutines may read its Filter.
package locktable

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"slices"

	"github.com/tidwall/btree"

	"github.com/ringkv/ringkv/storage/command"
)

// Table has the locks of a partition's prepared transactions. It is not stored: it is derived from the records in state YES
// (I12). The command.InDoubtTxn that it returns are immutable.
//
// It is a hash table of its own, because locks come and go with every transaction, and a map would allocate a string for each
// name.
type Table struct {
	seed              maphash.Seed
	buckets           []*entry    // heads of chains; a power of two of them, none before the first lock
	free              []*entry    // unused entries
	exclusive, shared int         // number of names with an exclusive lock, and with shared locks
	ranges            []heldRange // the oldest vote first
	filter            filterWriter
	sorted            *btree.BTreeG[*entry] // the entries of keys; nil until a range is requested beside many of them (sorted.go)
}

// entry is a locked name: one exclusive holder, or any number of shared ones.
type entry struct {
	space     command.LockSpace
	name      []byte
	hash      uint64
	next      *entry // in its bucket
	exclusive *command.InDoubtTxn
	shared    []*command.InDoubtTxn
}

// Lock is a lock that a transaction requests.
type Lock struct {
	Space     command.LockSpace
	Exclusive bool
	Name      []byte // in RangeSpace the first key
	End       []byte // in RangeSpace the key after the last
}

// Held is a lock on a name that a transaction holds.
type Held struct {
	entry     *entry
	exclusive bool
}

// ItemKey returns the key that is locked, nil if the lock is not on a key.
func (h *Held) ItemKey() []byte {
	if h.entry.space != command.ItemSpace {
		return nil
	}
	return h.entry.name
}

const (
	minBuckets     = 8
	maxIdleBuckets = 256 // of an empty table
	maxFreeEntries = 64
	maxFreeHolders = 8 // shared holders of an entry that is reused
)

// Len returns the number of locked names and ranges. If it is 0, no request conflicts.
func (l *Table) Len() int { return l.exclusive + l.shared + len(l.ranges) }

// Holder returns a transaction other than own that conflicts with a request for a lock: an exclusive request conflicts with
// every lock on the name, a shared one with the exclusive lock. A range is a lock on each of its keys. own is zero
// for a request without a transaction.
func (l *Table) Holder(space command.LockSpace, name []byte, exclusive bool, own command.TxnID) (*command.InDoubtTxn, bool) {
	if l.Len() == 0 {
		return nil, false
	}
	if l.HasRanges() {
		if o := l.rangeHolder(space, name, exclusive, own); o != nil {
			return o, true
		}
	}
	h := l.find(space, name)
	if h == nil {
		return nil, false
	}
	if h.exclusive != nil && h.exclusive.ID != own {
		return h.exclusive, true
	}
	if exclusive {
		for _, o := range h.shared {
			if o.ID != own {
				return o, true
			}
		}
	}
	return nil, false
}

// Holders calls visit for every transaction that conflicts with a request, until visit returns false.
func (l *Table) Holders(space command.LockSpace, name []byte, exclusive bool, visit func(*command.InDoubtTxn) bool) {
	if l.Len() == 0 || !l.rangesOver(space, name, exclusive, visit) {
		return
	}
	h := l.find(space, name)
	if h == nil || h.exclusive != nil && !visit(h.exclusive) || !exclusive {
		return
	}
	for _, o := range h.shared {
		if !visit(o) {
			return
		}
	}
}

// ExclusiveHolder returns the transaction with the exclusive lock on a key, or on a range with it. A linearizable read of the
// key waits for it.
func (l *Table) ExclusiveHolder(key []byte) (*command.InDoubtTxn, bool) {
	if l.exclusive == 0 && !l.HasRanges() {
		return nil, false
	}
	return l.Holder(command.ItemSpace, key, false, command.TxnID{})
}

// ExclusiveKeys returns the exclusively locked keys in [start, end), in ascending order; a nil end means no bound. It visits
// all locks. It leaves out ranges: see ExclusiveRanges.
func (l *Table) ExclusiveKeys(start, end []byte) [][]byte {
	if l.exclusive == 0 {
		return nil
	}
	var keys [][]byte
	for _, h := range l.buckets {
		for ; h != nil; h = h.next {
			inRange := bytes.Compare(h.name, start) >= 0 && (end == nil || bytes.Compare(h.name, end) < 0)
			if h.exclusive != nil && h.space == command.ItemSpace && inRange {
				keys = append(keys, bytes.Clone(h.name))
			}
		}
	}
	slices.SortFunc(keys, bytes.Compare)
	return keys
}

// Conflict returns a transaction other than own that holds a lock which one of the requested locks conflicts with, nil if there
// is none.
func (l *Table) Conflict(locks []Lock, own command.TxnID) *command.InDoubtTxn {
	for i := range locks {
		if locks[i].Space == command.RangeSpace {
			if o := l.spanHolder(&locks[i], own); o != nil {
				return o
			}
		} else if o, ok := l.Holder(locks[i].Space, locks[i].Name, locks[i].Exclusive, own); ok {
			return o
		}
	}
	return nil
}

// Acquire gives o all locks and appends those on names to holds. The caller has checked that none conflicts.
func (l *Table) Acquire(o *command.InDoubtTxn, locks []Lock, holds []Held) []Held {
	for i := range locks {
		if locks[i].Space == command.RangeSpace {
			l.acquireRange(o, &locks[i])
			continue
		}
		h := l.add(locks[i].Space, locks[i].Name)
		switch {
		case locks[i].Exclusive:
			h.exclusive = o
			l.exclusive++
			l.filter.acquire(h.space, h.name)
		case len(h.shared) == 0:
			l.shared++
			fallthrough
		default:
			h.shared = append(h.shared, o)
		}
		holds = append(holds, Held{h, locks[i].Exclusive})
	}
	return holds
}

// Release releases what Acquire returned, and the ranges of o.
func (l *Table) Release(o *command.InDoubtTxn, holds []Held) {
	if l.HasRanges() {
		l.releaseRanges(o)
	}
	for i := range holds {
		h := holds[i].entry
		switch {
		case holds[i].exclusive:
			h.exclusive = nil
			l.exclusive--
			l.filter.release(h.space, h.name)
		default:
			if h.shared = slices.DeleteFunc(h.shared, func(s *command.InDoubtTxn) bool { return s == o }); len(h.shared) > 0 {
				continue
			}
			l.shared--
		}
		l.remove(h)
	}
}

// find returns the entry of a name, nil if it is not locked.
func (l *Table) find(space command.LockSpace, name []byte) *entry {
	if len(l.buckets) == 0 {
		return nil
	}
	hash := maphash.Bytes(l.seed, name)
	for h := *l.bucket(hash); h != nil; h = h.next {
		if h.hash == hash && h.space == space && bytes.Equal(h.name, name) {
			return h
		}
	}
	return nil
}

func (l *Table) bucket(hash uint64) **entry { return &l.buckets[hash&uint64(len(l.buckets)-1)] }

// add returns the entry of a name. It copies the name if it creates the entry.
func (l *Table) add(space command.LockSpace, name []byte) *entry {
	if h := l.find(space, name); h != nil {
		return h
	}
	if l.Len() >= len(l.buckets) {
		l.grow()
	}
	h := l.unused()
	h.space, h.name, h.hash = space, append(h.name[:0], name...), maphash.Bytes(l.seed, name)
	l.link(h)
	l.index(h)
	return h
}

func (l *Table) unused() *entry {
	n := len(l.free)
	if n == 0 {
		return new(entry)
	}
	h := l.free[n-1]
	l.free = l.free[:n-1]
	return h
}

func (l *Table) link(h *entry) {
	head := l.bucket(h.hash)
	h.next, *head = *head, h
}

func (l *Table) grow() {
	old := l.buckets
	if l.buckets = make([]*entry, max(minBuckets, 2*len(old))); len(old) == 0 {
		l.seed = maphash.MakeSeed()
	}
	for _, h := range old {
		for h != nil {
			next := h.next
			l.link(h)
			h = next
		}
	}
}

// remove deletes the entry of a name that is no longer locked.
func (l *Table) remove(h *entry) {
	at := l.bucket(h.hash)
	for *at != h {
		at = &(*at).next
	}
	*at, h.next = h.next, nil
	l.unindex(h)
	if l.exclusive+l.shared == 0 && len(l.buckets) > maxIdleBuckets {
		l.buckets = nil // otherwise one large transaction would slow down ExclusiveKeys for good
	}
	if len(l.free) < maxFreeEntries && cap(h.shared) <= maxFreeHolders {
		l.free = append(l.free, h)
	}
}

// AppendLocks appends to the empty list locks what p needs to lock (R4), each name once and sorted: shared for conditions and
// gets, exclusive for the other operations of both branches and for the idempotency key. Its ranges follow. The names alias p.
func AppendLocks(locks []Lock, p *command.Prepare) []Lock {
	for i := range p.If {
		if p.If[i].Range == nil {
			locks = append(locks, Lock{Space: p.If[i].LockSpace(), Name: p.If[i].Key})
		}
	}
	addKey := func(space command.LockSpace, key []byte, exclusive bool) {
		if space == command.ItemSpace {
			locks = append(locks, Lock{Space: space, Exclusive: exclusive, Name: key})
		}
	}
	for _, ops := range [...][]command.TxnOp{p.Then, p.Else} {
		for i := range ops {
			ops[i].VisitLocks(addKey)
		}
	}
	if p.IdempotencyKey != nil {
		locks = append(locks, Lock{Space: command.IdempotencySpace, Exclusive: true, Name: p.IdempotencyKey.Hash[:]})
	}
	locks = normalLocks(locks)
	for _, r := range p.RangeLocks() {
		locks = append(locks, Lock{Space: command.RangeSpace, Exclusive: r.Exclusive, Name: r.Start, End: r.End})
	}
	return locks
}

// normalLocks sorts locks and merges those on the same name.
func normalLocks(locks []Lock) []Lock {
	if len(locks) < 2 {
		return locks
	}
	slices.SortFunc(locks, func(a, b Lock) int { return cmp.Or(cmp.Compare(a.Space, b.Space), bytes.Compare(a.Name, b.Name)) })
	kept := locks[:1]
	for _, l := range locks[1:] {
		last := &kept[len(kept)-1]
		if l.Space == last.Space && bytes.Equal(l.Name, last.Name) {
			last.Exclusive = last.Exclusive || l.Exclusive
			continue
		}
		kept = append(kept, l)
	}
	return kept
}
