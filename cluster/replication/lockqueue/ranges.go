package lockqueue

import (
	"slices"
	"sort"

	"github.com/ringkv/ringkv/storage/command"
)

// Ranges and keys wait in one queue, by the same rules (T2). Only the search for conflicts differs, because a range has no
// keyQueue. A range is compared with all requests, and a key with the requests in Queue.ranged. Each comparison is a binary
// search, since a request may have 144 ranges and thousands of keys.

// RangeHolders are Holders that know ranges. Their Holders method also reports the ranges that contain the key. With other Holders
// a range waits only for the queue. *locktable.Table implements it.
type RangeHolders interface {
	Holders
	// SpanHolders returns the transactions with a conflicting lock on a key or a range.
	SpanHolders(span command.Span, exclusive bool) []*command.InDoubtTxn
	// RangeAttempt returns the attempt in the YES record of a transaction with ranges, 0 if there is none.
	RangeAttempt(t command.TxnID) command.Attempt
}

// RangeLocks returns the locks on the ranges of an encoded command. Each is the whole range, since the leader cannot know where
// reading it will stop (T3).
func RangeLocks(cmd []byte) (locks []Lock) {
	for _, r := range command.RangeLocksOf(cmd) {
		locks = append(locks, Lock{Space: command.RangeSpace, Key: r.Start, End: r.End, Exclusive: r.Exclusive})
	}
	return locks
}

func (l *Lock) isRange() bool { return l.Space == command.RangeSpace }

func (l *Lock) span() command.Span { return command.Span{Start: l.Key, End: l.End} }

// ranges returns the locks of r on ranges. Merge sorts them last.
func (r *Request) ranges() []Lock {
	n := sort.Search(len(r.Locks), func(i int) bool { return r.Locks[i].isRange() })
	return r.Locks[n:]
}

// keys returns the other locks of r.
func (r *Request) keys() []Lock { return r.Locks[:len(r.Locks)-len(r.ranges())] }

// conflictsByRange reports whether a lock of r conflicts with lock, and one of the two is a range.
func (r *Request) conflictsByRange(lock *Lock) bool {
	if r.spans == nil {
		r.spans = spansOf(r)
	}
	if lock.isRange() {
		return r.spans.conflicting(lock).overlaps(lock.span()) || r.spans.conflictsByKey(lock)
	}
	return lock.Space == command.ItemSpace && r.spans.conflicting(lock).contains(lock.Key)
}

// eachWaiterByRange visits the waiting requests ahead of r that conflict with lock by a range, the nearest first. It returns false
// if visit did.
func (q *Queue) eachWaiterByRange(r *Request, lock *Lock, visit func(*Request) bool) bool {
	if !lock.isRange() {
		for _, w := range slices.Backward(q.ranged.waiters) {
			if (r.stage != waiting || w.order < r.order) && !w.aside() && w.conflictsByRange(lock) && !visit(w) {
				return false
			}
		}
		return true
	}
	w := q.last
	if r.stage == waiting {
		w = r.prev
	}
	for ; w != nil; w = w.prev {
		if w.Kind != Read && !w.aside() && w.conflictsByRange(lock) && !visit(w) {
			return false
		}
	}
	return true
}

// eachGrantedByRange visits the granted prepares of other transactions that conflict with lock by a range. It returns false if
// visit did.
func (q *Queue) eachGrantedByRange(r *Request, lock *Lock, visit func(*Request) bool) bool {
	more := func(g *Request) bool { return g.Txn == r.Txn || !g.conflictsByRange(lock) || visit(g) }
	if !lock.isRange() {
		return !slices.ContainsFunc(q.ranged.granted, func(g *Request) bool { return !more(g) })
	}
	for g := q.lastGranted; g != nil; g = g.prev {
		if !more(g) {
			return false
		}
	}
	return true
}

// rangeCovers reports whether a waiting or granted request has a range with the key.
func (q *Queue) rangeCovers(space command.LockSpace, key []byte) bool {
	covers := func(r *Request) bool { return r.conflictsByRange(&Lock{Space: space, Key: key, Exclusive: true}) }
	return slices.ContainsFunc(q.ranged.waiters, covers) || slices.ContainsFunc(q.ranged.granted, covers)
}

// spanHolders returns the transactions in the state machine that conflict with a lock on a range.
func spanHolders(lock *Lock, h Holders) []*command.InDoubtTxn {
	if ranges, ok := h.(RangeHolders); ok {
		return ranges.SpanHolders(lock.span(), lock.Exclusive)
	}
	return nil
}
