package lockqueue

import "github.com/ringkv/ringkv/storage/command"

// EachWaiting calls visit for all waiting requests, in order of arrival.
func (q *Queue) EachWaiting(visit func(*Request)) {
	for r := q.first; r != nil; r = r.next {
		visit(r)
	}
}

// Conflict is what a request waits for.
type Conflict struct {
	Lock *Lock // the first of the request's locks that it can't have; nil if there is none
	// Holder is the transaction that holds a conflicting lock. If it is nil, Ahead is a granted prepare or a request ahead in the queue.
	Holder *command.InDoubtTxn
	Ahead  *Request
}

// ConflictOf returns the first conflict of a request.
func (q *Queue) ConflictOf(r *Request, h Holders) (c Conflict) {
	for i := range r.Locks {
		lock := &r.Locks[i]
		if lock.NoWait {
			continue
		}
		q.eachHolderOf(r, lock, h, func(o *command.InDoubtTxn) bool { c.Holder = o; return false })
		if c.Holder == nil && r.Kind != Read {
			c.Ahead = q.ahead(r, lock)
		}
		if c.Holder != nil || c.Ahead != nil {
			c.Lock = lock
			return c
		}
	}
	return c
}

// OnlyCommitsHold reports whether the commits of all holders that r waits for are proposed.
func (q *Queue) OnlyCommitsHold(r *Request, h Holders) bool {
	only := true
	for i := 0; i < len(r.Locks) && only; i++ {
		q.eachHolderOf(r, &r.Locks[i], h, func(o *command.InDoubtTxn) bool {
			_, only = q.committing[o.ID]
			return only
		})
	}
	return only
}

// ahead returns the request that gets a conflicting lock on the key before r, nil if there is none.
func (q *Queue) ahead(r *Request, lock *Lock) (first *Request) {
	q.eachGranted(r, lock, func(g *Request) bool { first = g; return false })
	if first != nil {
		return first
	}
	if kq := q.findQueue(lock); kq != nil {
		for _, w := range kq.waiters {
			if w != r && !w.aside() && (r.stage != waiting || w.order < r.order) && (lock.Exclusive || w.wantsExclusive(lock)) {
				return w
			}
		}
	}
	q.eachWaiterByRange(r, lock, func(w *Request) bool { first = w; return false })
	return first
}
