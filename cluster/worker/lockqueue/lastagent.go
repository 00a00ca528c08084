package lockqueue

import "github.com/ringkv/ringkv/storage/command"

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
