package locktable

import (
	"bytes"
	"slices"

	"github.com/ringkv/ringkv/storage/command"
)

// heldRange is the lock of one transaction on one range. The table searches them one by one: few transactions with ranges are
// prepared at a time, and without any a request for a key costs nothing more.
type heldRange struct {
	command.RangeLock
	holder *command.InDoubtTxn
}

// raisesFilter reports whether the lock is in the Filter. There it stands for all keys, since their hashes are unknown (T4).
func (r *heldRange) raisesFilter() bool { return r.Exclusive && !r.Empty() }

func (l *Table) acquireRange(o *command.InDoubtTxn, lock *Lock) {
	span := command.Span{Start: bytes.Clone(lock.Name), End: bytes.Clone(lock.End)}
	r := heldRange{command.RangeLock{Span: span, Exclusive: lock.Exclusive}, o}
	if r.raisesFilter() {
		l.filter.acquireAll()
	}
	l.ranges = append(l.ranges, r)
}

func (l *Table) releaseRanges(o *command.InDoubtTxn) {
	l.ranges = slices.DeleteFunc(l.ranges, func(r heldRange) bool {
		if r.holder == o && r.raisesFilter() {
			l.filter.releaseAll()
		}
		return r.holder == o
	})
}

// HasRanges reports whether a transaction holds a range.
func (l *Table) HasRanges() bool { return len(l.ranges) > 0 }

// RangesOf returns the ranges that a transaction holds. The caller must not change their bounds.
func (l *Table) RangesOf(t command.TxnID) (spans []command.Span) {
	for i := range l.ranges {
		if r := &l.ranges[i]; r.holder.ID == t {
			spans = append(spans, r.Span)
		}
	}
	return spans
}

// RangeAttempt returns the attempt in the YES record of a transaction with ranges, 0 if it has no such record. The table has an
// entry for each range of the record, also for one that is empty because nothing of it was read.
func (l *Table) RangeAttempt(t command.TxnID) command.Attempt {
	for i := range l.ranges {
		if o := l.ranges[i].holder; o.ID == t {
			return o.Attempt
		}
	}
	return 0
}

// rangesOver calls visit for the holders of ranges that conflict with a request for a name. It returns false if visit did.
func (l *Table) rangesOver(space command.LockSpace, name []byte, exclusive bool, visit func(*command.InDoubtTxn) bool) bool {
	for i := range l.ranges {
		if r := &l.ranges[i]; space == command.ItemSpace && (exclusive || r.Exclusive) && r.Contains(name) && !visit(r.holder) {
			return false
		}
	}
	return true
}

// rangeHolder is Holder for the locks on ranges only.
func (l *Table) rangeHolder(space command.LockSpace, name []byte, exclusive bool, own command.TxnID) (holder *command.InDoubtTxn) {
	l.rangesOver(space, name, exclusive, func(o *command.InDoubtTxn) bool {
		if o.ID != own {
			holder = o
		}
		return holder == nil
	})
	return holder
}

// SpanHolders returns the transactions that conflict with a request for a range, by a lock on a key or on a range.
// The result is sorted by ID, because the order of the hash table differs between replicas.
func (l *Table) SpanHolders(span command.Span, exclusive bool) (holders []*command.InDoubtTxn) {
	for i := range l.ranges {
		if r := &l.ranges[i]; (exclusive || r.Exclusive) && r.Overlaps(span) {
			holders = append(holders, r.holder)
		}
	}
	l.keysIn(span, func(h *entry) {
		switch {
		case h.exclusive != nil:
			holders = append(holders, h.exclusive)
		case exclusive:
			holders = append(holders, h.shared...)
		}
	})
	slices.SortFunc(holders, func(a, b *command.InDoubtTxn) int { return a.ID.Compare(b.ID) })
	return slices.Compact(holders)
}

// spanHolder returns a transaction other than own that conflicts with a request for a range, nil if there is none.
func (l *Table) spanHolder(lock *Lock, own command.TxnID) *command.InDoubtTxn {
	for _, o := range l.SpanHolders(command.Span{Start: lock.Name, End: lock.End}, lock.Exclusive) {
		if o.ID != own {
			return o
		}
	}
	return nil
}

// ExclusiveRanges returns, for each exclusively locked range that overlaps [start, end), the first key that both contain. A nil
// end means no bound. The keys ascend and need not exist. A reader that has waited for each of them has waited for the ranges.
func (l *Table) ExclusiveRanges(start, end []byte) (keys [][]byte) {
	for i := range l.ranges {
		r := &l.ranges[i]
		first := r.Start
		if bytes.Compare(start, first) > 0 {
			first = start
		}
		if r.Exclusive && r.Contains(first) && (end == nil || bytes.Compare(first, end) < 0) {
			keys = append(keys, bytes.Clone(first))
		}
	}
	slices.SortFunc(keys, bytes.Compare)
	return slices.CompactFunc(keys, bytes.Equal)
}
