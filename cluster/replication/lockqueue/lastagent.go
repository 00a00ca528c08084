package lockqueue

import (
	"cmp"

	"github.com/ringkv/ringkv/storage/command"
)

// WaitsFor reports whether a new request would wait for a holder, or for a granted or waiting prepare, that accept accepts. One of the
// arguments of accept is nil. It is called once for each, even if they conflict with r on hundreds of locks.
func (q *Queue) WaitsFor(r *Request, h Holders, accept func(holder *command.InDoubtTxn, prepare *Request) bool) (found bool) {
	askedPrepares, askedHolders := make(map[*Request]bool), make(map[*command.InDoubtTxn]bool)
	q.eachBlocker(r, h, func(b blocker) bool {
		if other := cmp.Or(b.waiter, q.prepares[b.txn]); other != nil && other.Kind == Prepare && !askedPrepares[other] {
			askedPrepares[other] = true
			found = accept(nil, other)
		}
		return !found
	})
	if !found {
		q.eachHolder(r, h, func(o *command.InDoubtTxn) bool {
			found = !askedHolders[o] && accept(o, nil)
			askedHolders[o] = true
			return !found
		})
	}
	return found
}

// DenyLastAgents denies each last agent that waits for a holder that stuck accepts, directly or behind other requests. Its transaction has
// locks in other groups, for which that holder may wait. The caller must call Recheck.
func (q *Queue) DenyLastAgents(h Holders, stuck func(*command.InDoubtTxn) bool, dst []Decision) []Decision {
	stalled := make(map[*Request]bool)
	var next *Request
	for r := q.first; r != nil; r = next {
		next = r.next
		blocked := len(stalled) > 0 && !q.eachWaiterAhead(r, func(b blocker) bool { return !stalled[b.waiter] })
		q.eachHolder(r, h, func(o *command.InDoubtTxn) bool {
			blocked = blocked || stuck(o)
			return !blocked
		})
		switch {
		case blocked && r.LastAgent:
			q.dequeue(r)
			dst = append(dst, Decision{r, Deny})
		case blocked:
			stalled[r] = true
		}
	}
	return dst
}
