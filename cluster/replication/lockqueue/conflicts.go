package lockqueue

import (
	"cmp"
	"slices"

	"github.com/ringkv/ringkv/storage/command"
)

// blocker is something that a request would wait for: a holder, a granted prepare or a waiting request ahead.
type blocker struct {
	txn     command.TxnID
	rank    command.Millis
	ordered bool
	waiter  *Request // nil for holders and granted prepares
}

// decide decides about a new request.
func (q *Queue) decide(r *Request, h Holders) Verdict {
	if q.conflictsWithoutWait(r, h) {
		return ProposeRefused
	}
	return q.evaluate(r, h, true)
}

// conflictsWithoutWait reports whether r conflicts on a lock with NoWait.
func (q *Queue) conflictsWithoutWait(r *Request, h Holders) bool {
	held := false
	for i := range r.Locks {
		lock := &r.Locks[i]
		if !lock.NoWait {
			continue
		}
		q.eachHolderOf(r, lock, h, func(*command.InDoubtTxn) bool { held = true; return false })
		held = held || !q.eachGranted(r, lock, func(*Request) bool { return false })
	}
	return held
}

// evaluate decides about a new or waiting request. It checks whether r may wait for its blockers only if fresh is set. A
// waiting request was checked when it arrived, and only gets new blockers with UnexpectedHolder and stepBack.
func (q *Queue) evaluate(r *Request, h Holders, fresh bool) Verdict {
	r.blockedBy = nil
	compare := fresh && r.Kind == Prepare && !r.Ordered
	verdict := Grant
	q.eachBlocker(r, h, func(b blocker) bool {
		verdict = Wait
		if b.waiter != nil && r.blockedBy == nil {
			r.blockedBy = b.waiter
		}
		if compare && !q.mayWait(r, b) {
			verdict = Deny
			return false
		}
		return compare
	})
	return verdict
}

// cannotDeadlock reports whether the parallel prepare r may wait for b. It may only wait for locks that parallel prepares of a higher
// rank hold or were granted. To wait behind others would be slow: the key is contended, which the coordinator learns from the refusal.
func cannotDeadlock(r *Request, b blocker) bool {
	return b.waiter == nil && !b.ordered && outranks(b, r)
}

func outranks(b blocker, r *Request) bool {
	return cmp.Or(cmp.Compare(b.rank, r.Age), b.txn.Compare(r.Txn)) > 0
}

// eachBlocker calls visit for everything that r waits for, until visit returns false. It visits waiting requests first, the
// nearest first, and may visit a blocker more than once.
func (q *Queue) eachBlocker(r *Request, h Holders, visit func(blocker) bool) {
	if r.Kind != Read && q.waiting > 0 && !q.eachWaiterAhead(r, visit) {
		return
	}
	for i := range r.Locks {
		if lock := &r.Locks[i]; !lock.NoWait && r.Kind != Read {
			if !q.eachGranted(r, lock, func(g *Request) bool { return visit(blockerOf(g, nil)) }) {
				return
			}
		}
	}
	q.eachHolder(r, h, func(o *command.InDoubtTxn) bool {
		return visit(blocker{txn: o.ID, rank: o.StartTS, ordered: o.Ordered})
	})
}

func blockerOf(r, waiter *Request) blocker {
	return blocker{txn: r.Txn, rank: r.Age, ordered: r.Ordered, waiter: waiter}
}

// eachWaiterAhead visits the waiting requests ahead of r that conflict with it. It returns false if visit did.
func (q *Queue) eachWaiterAhead(r *Request, visit func(blocker) bool) bool {
	for i := range r.Locks {
		lock := &r.Locks[i]
		if !lock.NoWait && !q.eachWaiterFor(r, lock, func(w *Request) bool { return visit(blockerOf(w, w)) }) {
			return false
		}
	}
	return true
}

// eachWaiterFor is eachWaiterAhead for one lock of r.
func (q *Queue) eachWaiterFor(r *Request, lock *Lock, visit func(*Request) bool) bool {
	if kq := q.findQueue(lock); kq != nil {
		for _, w := range slices.Backward(kq.waiters) {
			ahead := r.stage != waiting || w.order < r.order
			if ahead && !w.aside() && (lock.Exclusive || w.wantsExclusive(lock)) && !visit(w) {
				return false
			}
		}
	}
	return q.eachWaiterByRange(r, lock, visit)
}

// eachGranted visits the granted prepares of other transactions that conflict with lock. It returns false if visit did.
func (q *Queue) eachGranted(r *Request, lock *Lock, visit func(*Request) bool) bool {
	if q.granted == 0 {
		return true
	}
	if !q.eachGrantedByRange(r, lock, visit) {
		return false
	}
	kq := q.findQueue(lock)
	if kq == nil {
		return true
	}
	for _, g := range kq.granted {
		if g.Txn != r.Txn && (lock.Exclusive || g.wantsExclusive(lock)) && !visit(g) {
			return false
		}
	}
	return true
}

// wantsExclusive reports whether r needs an exclusive lock on the key of lock.
func (r *Request) wantsExclusive(lock *Lock) bool {
	i, ok := slices.BinarySearchFunc(r.Locks, *lock, compareLocks)
	return ok && r.Locks[i].Exclusive
}

// eachHolder visits the transactions in the state machine that r waits for.
func (q *Queue) eachHolder(r *Request, h Holders, visit func(*command.InDoubtTxn) bool) {
	more := true
	for i := 0; i < len(r.Locks) && more; i++ {
		if lock := &r.Locks[i]; !lock.NoWait {
			q.eachHolderOf(r, lock, h, func(o *command.InDoubtTxn) bool {
				more = visit(o)
				return more
			})
		}
	}
}

func (q *Queue) eachHolderOf(r *Request, lock *Lock, h Holders, visit func(*command.InDoubtTxn) bool) {
	more := func(o *command.InDoubtTxn) bool { return o.ID == r.Txn || q.mayFollow(o, r) || visit(o) }
	if !lock.isRange() {
		h.Holders(lock.Space, lock.Key, lock.Exclusive, more)
		return
	}
	for _, o := range spanHolders(lock, h) {
		if !more(o) {
			return
		}
	}
}

// mayFollow reports whether r may be proposed although o has a conflicting lock, because o's commit precedes it in the log.
func (q *Queue) mayFollow(o *command.InDoubtTxn, r *Request) bool {
	if len(q.committing) == 0 || q.reads > 0 || r.Kind == Read {
		return false
	}
	_, leaves := q.committing[o.ID]
	return leaves
}

// heldAttempt returns the attempt of r's own transaction that has locks in the state machine, or 0. All attempts of a
// transaction hold the same keys, so checking one is enough. Of a range each holds what it has read, which may be nothing (T3).
// An append holds no range, but always its counter.
func heldAttempt(r *Request, h Holders) command.Attempt {
	var own command.Attempt
	if ranges, ok := h.(RangeHolders); ok && len(r.ranges()) > 0 {
		own = ranges.RangeAttempt(r.Txn)
	}
	if own != 0 || len(r.keys()) == 0 {
		return own
	}
	h.Holders(r.Locks[0].Space, r.Locks[0].Key, true, func(o *command.InDoubtTxn) bool {
		if o.ID == r.Txn {
			own = o.Attempt
		}
		return own == 0
	})
	return own
}
