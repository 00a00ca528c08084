package serial

import (
	"fmt"
	"slices"
	"sync"
)

// Recorder records a history while clients run. It and its handles are safe for concurrent use.
type Recorder struct {
	now func() Time

	mu     sync.Mutex // guards the fields below, and all handles
	last   Time
	txns   []Txn
	misuse error // the first one
}

// NewRecorder returns an empty recorder. now is the clock, real or virtual. If it does not advance between two calls, the
// recorded times still differ by a nanosecond.
func NewRecorder(now func() Time) *Recorder { return &Recorder{now: now} }

// Handle is a transaction that has started. Call one of Commit, Abort and Unknown once. Without a call the outcome is unknown.
type Handle struct {
	recorder *Recorder
	at       int // index in txns
	ended    bool
}

// Begin must be called before the request is sent. It copies ops. Commit adds what the reads returned.
func (r *Recorder) Begin(client Client, ops ...Op) *Handle {
	ops = slices.Clone(ops)
	now := r.now()
	r.mu.Lock()
	defer r.mu.Unlock()
	h := &Handle{recorder: r, at: len(r.txns)}
	r.txns = append(r.txns, Txn{ID: TxnID(h.at), Client: client, Invoked: r.stamp(now), Ops: ops})
	return h
}

// Commit records that the client was told that the transaction committed. reads has the list of each read in the order of the
// operations. The caller must not modify them afterwards.
func (h *Handle) Commit(reads ...[]Value) { h.end(Committed, reads) }

// Abort records that the client was told that the transaction has no effect and never will have one.
func (h *Handle) Abort() { h.end(Aborted, nil) }

// Unknown records that the client got no answer that says what happened.
func (h *Handle) Unknown() { h.end(Unknown, nil) }

// History returns all transactions that have started, in that order. It returns ErrMalformed if a handle was ended twice or
// with a wrong number of reads.
func (r *Recorder) History() ([]Txn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.txns), r.misuse
}

func (h *Handle) end(o Outcome, reads [][]Value) {
	r := h.recorder
	now := r.now()
	r.mu.Lock()
	defer r.mu.Unlock()
	t := &r.txns[h.at]
	if h.ended {
		r.blame("%v ended a second time", t.ID)
		return
	}
	h.ended = true
	t.Outcome, t.Returned = o, r.stamp(now)
	if o == Committed {
		r.fill(t, reads)
	}
}

// fill sets the results of t's reads. It copies the operations, because History may have returned the old ones.
func (r *Recorder) fill(t *Txn, reads [][]Value) {
	t.Ops = slices.Clone(t.Ops)
	n := 0
	for i := range t.Ops {
		if t.Ops[i].Kind != OpRead {
			continue
		}
		if n < len(reads) {
			t.Ops[i].Seen = reads[n]
		}
		n++
	}
	if n != len(reads) {
		r.blame("%v committed with %d lists for %d reads", t.ID, len(reads), n)
	}
}

// stamp makes the times of successive calls strictly increase. This adds no order that did not exist: an invocation is recorded
// before the request is sent, and a return after the answer has arrived.
func (r *Recorder) stamp(now Time) Time {
	r.last = max(r.last+1, now)
	return r.last
}

func (r *Recorder) blame(format string, args ...any) {
	if r.misuse == nil {
		r.misuse = fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
	}
}
