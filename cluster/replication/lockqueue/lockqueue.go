// Package lockqueue decides which requests of a group wait for which locks. txn/PROTOCOL.md, section 6, has the rules and shows
// that they cannot deadlock.
//
// The group's leader keeps the queue in memory. Losing it is safe: clients retry. A wrong decision is safe too, since the state
// machine checks the locks again.
//
//	Submit ──► Grant: propose it ──► Release ──► Recheck the waiting requests
//	   ├─────► Wait ──► Grant, or Deny at the deadline
//	   └─────► Deny
//
// A request waits for three kinds of conflicting locks:
//
//   - Locks in the state machine (Holders). Once the commit of their transaction is proposed, writes need not wait for it,
//     since they are applied after it. Reads wait until it is applied.
//   - Locks of granted prepares, which are proposed and not yet applied.
//   - Locks of requests ahead of it in the queue, unless these have stepped aside.
//
// The package has no clock, no I/O and no goroutine.
package lockqueue

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/ringkv/ringkv/storage/command"
)

// Kind is the kind of a request.
type Kind uint8

// The kinds.
const (
	Prepare Kind = iota + 1 // locks its keys from the grant until Release
	Plain                   // put, delete or transaction in one partition: never holds a lock
	Read                    // only waits for Holders; no request waits for it
)

// Lock is a lock that a request needs.
type Lock struct {
	Space     command.LockSpace
	Key       []byte // must not change while the request is queued; in RangeSpace the first key
	End       []byte // in RangeSpace the key after the last
	Exclusive bool
	// NoWait is set if a conflict is answered at once instead of queued.
	NoWait bool
}

// Merge sorts locks and merges those on the same key or range, which becomes exclusive if one of them is. It reuses the memory of locks.
func Merge(locks []Lock) []Lock {
	slices.SortFunc(locks, compareLocks)
	out := locks[:0]
	for _, l := range locks {
		if n := len(out); n > 0 && compareLocks(out[n-1], l) == 0 {
			out[n-1].Exclusive = out[n-1].Exclusive || l.Exclusive
			continue
		}
		out = append(out, l)
	}
	return out
}

func compareLocks(a, b Lock) int {
	return cmp.Or(cmp.Compare(a.Space, b.Space), bytes.Compare(a.Key, b.Key), bytes.Compare(a.End, b.End))
}

// Request is a request for locks. The caller sets the fields up to Owner. After Submit it may only change Deadline.
type Request struct {
	Kind      Kind
	Locks     []Lock        // as returned by Merge
	Txn       command.TxnID // zero for reads, and for writes outside of transactions
	Attempt   command.Attempt
	Age       command.Millis // Prepare: the rank of the transaction, command.Prepare.StartTS
	Ordered   bool           // Prepare: it is ordered, not parallel; a last agent: it does not yield
	LastAgent bool           // Plain: its transaction holds locks in other groups
	Deadline  time.Duration  // on the clock of Expire; 0 means none
	Bytes     int            // memory that it holds, counted against Limits
	Owner     any            // data of the caller

	// HeldAttempt is set by Submit: an earlier attempt of the same transaction that has locks here, 0 if none. If the request has
	// to wait, the caller must abort that attempt, since requests ahead may wait for its locks. It is dead: its coordinator has
	// started another (R1).
	HeldAttempt command.Attempt

	stage      stage
	order      uint64   // order of arrival
	prev, next *Request // waiting requests, or granted ones
	blockedBy  *Request // a waiting request ahead of it, if known; until that leaves, this one need not be checked

	spans *requestSpans // of its ranges; nil until they are searched

	asideFor     *command.InDoubtTxn // the stuck holder for which it stands aside now, or nil
	steppedAside bool                // it has done so
}

type stage uint8

const (
	notQueued stage = iota
	waiting
	granted // only a prepare, until Release
)

// Verdict is a decision about a request.
type Verdict uint8

// The verdicts.
const (
	// Grant: the caller proposes the request, or answers the read. It must Release a granted Prepare.
	Grant Verdict = iota + 1
	// Wait: the request is queued.
	Wait
	// Deny: the request may not wait, its deadline has passed, the queue is full, or a later attempt exists. The answer to a
	// transaction is NO (conflict).
	Deny
	// ProposeRefused: the caller proposes the request, and the state machine refuses it. There is nothing to release.
	ProposeRefused
)

// Decision is the decision about a request that has waited: Grant or Deny.
type Decision struct {
	Request *Request
	Verdict Verdict
}

// Holders are the transactions that have locks in the state machine. *locktable.Table implements it.
type Holders interface {
	// Holders calls visit for each transaction with a conflicting lock, until visit returns false.
	Holders(space command.LockSpace, key []byte, exclusive bool, visit func(*command.InDoubtTxn) bool)
}

// Limits limit the waiting requests. A full queue denies further ones.
type Limits struct {
	Requests int // default 1024
	Bytes    int // default 4 MiB; the last request may exceed it
}

// Queue is the lock queue of one group. It is not safe for concurrent use.
type Queue struct {
	limits      Limits
	first, last *Request // waiting requests in order of arrival
	waiting     int
	reads       int // waiting reads
	bytes       int // of waiting requests
	granted     int
	lastGranted *Request // end of the list of granted prepares
	arrivals    uint64
	queues      map[lockName]*keyQueue
	ranged      keyQueue                   // the requests with ranges
	prepares    map[command.TxnID]*Request // waiting or granted
	committing  map[command.TxnID]struct{} // transactions whose commit is proposed
	newHolder   bool                       // UnexpectedHolder was called since the last Recheck

	// mayWait is cannotDeadlock. Tests replace it by broken rules.
	mayWait func(r *Request, b blocker) bool
}

type lockName struct {
	space command.LockSpace
	key   string
}

// keyQueue has the requests for one key.
type keyQueue struct {
	waiters []*Request // Prepare and Plain, in order of arrival
	granted []*Request // Prepare
}

// New returns an empty queue.
func New(limits Limits) *Queue {
	limits.Requests = cmp.Or(limits.Requests, 1024)
	limits.Bytes = cmp.Or(limits.Bytes, 4<<20)
	return &Queue{limits: limits, queues: make(map[lockName]*keyQueue), prepares: make(map[command.TxnID]*Request),
		committing: make(map[command.TxnID]struct{}), mayWait: cannotDeadlock}
}

// Idle reports whether no request waits or is granted. Then only Holders can block a request.
func (q *Queue) Idle() bool { return q.waiting == 0 && q.granted == 0 }

// Waiting returns the number of waiting requests.
func (q *Queue) Waiting() int { return q.waiting }

// Contains reports whether a request for the key, or for a range with it, waits or is granted. If not, only Holders can block a
// request for it.
func (q *Queue) Contains(space command.LockSpace, key []byte) bool {
	return len(q.queues) > 0 && q.queues[lockName{space, string(key)}] != nil || q.rangeCovers(space, key)
}

// ContainsWriter reports whether a request for an exclusive lock on an item is granted, or waits and has not stepped aside.
func (q *Queue) ContainsWriter(key []byte) bool {
	reader, shared := new(Request), &Lock{Space: command.ItemSpace, Key: key}
	stop := func(*Request) bool { return false }
	return !q.eachWaiterFor(reader, shared, stop) || !q.eachGranted(reader, shared, stop)
}

// PrepareOf returns the waiting or granted prepare of a transaction, or nil.
func (q *Queue) PrepareOf(t command.TxnID) *Request { return q.prepares[t] }

// Submit decides about a new request. The caller must have withdrawn earlier attempts of the same transaction.
func (q *Queue) Submit(r *Request, h Holders) Verdict {
	if r.Kind == Prepare {
		if r.HeldAttempt = heldAttempt(r, h); r.HeldAttempt >= r.Attempt {
			return ProposeRefused // already applied: the state machine answers from its record
		}
		if old := q.prepares[r.Txn]; old != nil && !q.replaceGranted(old, r) {
			return Deny
		}
	}
	v := q.decide(r, h)
	switch {
	case v == Grant:
		q.grant(r)
	case v == Wait && (q.waiting >= q.limits.Requests || q.bytes >= q.limits.Bytes):
		return Deny
	case v == Wait:
		q.enqueue(r)
	}
	return v
}

// replaceGranted replaces a granted attempt by a later one, since the earlier one precedes it in the log. It returns false if
// the old attempt still waits or is not earlier.
func (q *Queue) replaceGranted(old, r *Request) bool {
	if old.stage != granted || old.Attempt >= r.Attempt {
		return false
	}
	r.HeldAttempt = old.Attempt
	q.Release(old)
	return true
}

// Release ends a grant, because the prepare was applied or never will be. It returns false if r has no grant.
func (q *Queue) Release(r *Request) bool {
	if r.stage != granted {
		return false
	}
	q.ungrant(r)
	return true
}

// CommitProposed reports that the commit of a holder is proposed. Writes need not wait for this holder any more, since they are
// applied after the commit. If the commit is lost, the state machine finds the conflict. The exception: while a read waits,
// writes wait as well, since otherwise the key might never be free. The caller must call Recheck.
func (q *Queue) CommitProposed(t command.TxnID) { q.committing[t] = struct{}{} }

// CommitDone reports that the commit was applied, or never will be.
func (q *Queue) CommitDone(t command.TxnID) { delete(q.committing, t) }

// UnexpectedHolder reports that a transaction has got locks without a grant. The next Recheck checks whether the waiting
// requests may wait for it.
func (q *Queue) UnexpectedHolder() { q.newHolder = true }

// Recheck decides about waiting requests and appends the decisions in order of arrival. The caller must call it after entries
// were applied and after Release, Withdraw and Expire. It only denies requests after UnexpectedHolder, or when one that
// has stepped aside returns to its place.
func (q *Queue) Recheck(h Holders, dst []Decision) []Decision {
	fresh := q.newHolder
	q.newHolder = false
	var next *Request
	for r := q.first; r != nil; r = next {
		next = r.next
		fresh = q.stepBack(r, h) || fresh
		if !fresh && (r.aside() || r.behindWaiter()) {
			continue
		}
		switch q.evaluate(r, h, fresh) {
		case Grant:
			q.dequeue(r)
			q.grant(r)
			dst = append(dst, Decision{r, Grant})
		case Deny:
			q.dequeue(r)
			dst = append(dst, Decision{r, Deny})
		}
	}
	return dst
}

// Withdraw denies the waiting prepare of t if its attempt is at most a. The caller must call Recheck.
func (q *Queue) Withdraw(t command.TxnID, a command.Attempt, dst []Decision) []Decision {
	if len(q.prepares) == 0 {
		return dst
	}
	r := q.prepares[t]
	if r == nil || r.stage != waiting || r.Attempt > a {
		return dst
	}
	q.dequeue(r)
	return append(dst, Decision{r, Deny})
}

// Expire denies requests whose deadline has passed. The caller must call Recheck.
func (q *Queue) Expire(now time.Duration, dst []Decision) []Decision {
	var next *Request
	for r := q.first; r != nil; r = next {
		next = r.next
		if r.Deadline != 0 && r.Deadline <= now {
			q.dequeue(r)
			dst = append(dst, Decision{r, Deny})
		}
	}
	return dst
}

// Clear empties the queue at the end of a leadership. It appends the waiting requests in order of arrival.
func (q *Queue) Clear(dst []*Request) []*Request {
	for q.first != nil {
		dst = append(dst, q.first)
		q.dequeue(q.first)
	}
	for q.lastGranted != nil {
		q.ungrant(q.lastGranted)
	}
	clear(q.committing)
	q.newHolder = false
	return dst
}

// BlockingTxns calls visit for each transaction in the state machine that a request waits for, possibly more than once.
func (q *Queue) BlockingTxns(h Holders, visit func(*command.InDoubtTxn)) {
	for r := q.first; r != nil; r = r.next {
		if !r.aside() && r.behindWaiter() {
			continue // blockedBy's holders are visited
		}
		q.eachHolder(r, h, func(o *command.InDoubtTxn) bool {
			visit(o)
			return true
		})
	}
}
