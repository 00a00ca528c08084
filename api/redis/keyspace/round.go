package keyspace

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

const (
	// MaxShared limits the jobs that share a commit.
	MaxShared = MaxKeys
	// Growth limits wasted work: if only n jobs could share a commit, at most Growth times n try to share the next.
	Growth = 8

	// The first job of a round must keep time to run alone. So the read for all jobs has a limit, and so has running the others.
	sharedReadTime = Timeout / 3
	followerTime   = Timeout / 6
)

// round is one attempt of the task that has the turn, and of those that wait behind it. Their jobs run in order on one view, and share
// one commit or validation.
type round struct {
	db        *DB
	first     *task
	followers []*task
	jobs      []*Job // of all these

	reserved [][]byte
	keys     [][]byte   // read without a confirmation: by the reservation, or stale
	items    []txn.Item // of keys; nil if that has failed

	apart   bool // a commit will probably confirm the reads, so they need not be of one moment
	view    *View
	results []Result // of the jobs that the view contains, which are the first ones
}

// lead runs one round of t. If t has no results afterwards, it must lead another, after it has taken turns on the returned keys.
func (db *DB) lead(t *task) (turns [][]byte) {
	r := &round{db: db, first: t, apart: t.mayWrite || len(t.turns)+len(t.lost) > 0}
	held, ok := db.reserve(t)
	switch {
	case !ok:
		t.fail(errContended)
		return nil
	case held != nil:
		defer held.release()
		r.reserved, r.keys, r.items = held.keys, held.keys, held.items
	}
	// All jobs have arrived before the read, which may be their only validation.
	ctx, cancel := r.gather()
	defer cancel()
	defer db.queues.giveBack(r.followers)
	if held != nil {
		db.dropExpired(ctx, held)
	}
	if len(t.turns)+len(r.reserved) == 0 && t.mayWrite {
		return r.explore(ctx)
	}
	r.compute(ctx)
	if len(r.reserved) == 0 && r.view.writes() && len(db.hot.among(t.turns, false)) > 0 && timeLeft(ctx) > Timeout/2 {
		return nil // a crowd has come during the read, and would wait for a commit that probably loses
	}
	r.finish(ctx)
	return nil
}

// gather chooses the jobs. It returns the context of the first task with the earliest of their deadlines.
func (r *round) gather() (context.Context, context.CancelFunc) {
	reads := 0
	hasRoom := func() bool { return len(r.jobs) < r.first.limit && reads < MaxKeys }
	add := func(t *task) {
		for i := 0; i < len(t.jobs) && hasRoom(); i++ {
			r.jobs = append(r.jobs, &t.jobs[i])
			reads += len(t.jobs[i].Reads)
		}
	}
	add(r.first)
	left := timeLeft(r.first.ctx)
	r.followers = r.db.queues.take(r.first, func(waiting []*task) int {
		// Another node may have reserved a further key, and wait for these. Only a bottleneck is worth that risk.
		risky := !r.db.findBottlenecks(r.first, waiting) && r.items != nil
		further := func(key []byte) bool { return !contains(r.reserved, key) }
		for i, t := range waiting {
			if !hasRoom() || t.mayBeAbandoned() || risky && slices.ContainsFunc(t.turns, further) {
				return i
			}
			add(t)
			left = min(left, timeLeft(t.ctx))
		}
		return len(waiting)
	})
	if len(r.followers) == 0 {
		return r.first.ctx, func() {}
	}
	return context.WithDeadline(r.first.ctx, time.Now().Add(left))
}

// compute runs the jobs on a new View. If memory is short for the first, it waits for that and begins again.
func (r *round) compute(ctx context.Context) {
	err := budget.Of(ctx).Run(ctx, func() error {
		r.read(ctx)
		r.results = append(r.results[:0], r.jobs[0].run(r.view))
		if errors.Is(r.view.err, budget.ErrExhausted) { // nothing may stay alive during the wait
			r.view = &View{err: r.view.err}
		}
		return r.view.err
	})
	if errors.Is(err, budget.ErrExhausted) {
		r.view.err = errNoMemory
	}
	r.jobs[0].Reads = r.view.keys((*entry).wasRead) // for the next attempt
	if err != nil || len(r.jobs) == 1 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(followerTime, timeLeft(ctx)/4))
	defer cancel()
	for _, job := range r.jobs[1:] {
		result, ok := r.view.follow(ctx, job)
		if !ok {
			return
		}
		r.results = append(r.results, result)
	}
}

// read makes a View with the keys that the jobs probably read. If that fails for several jobs, the first goes on alone.
func (r *round) read(ctx context.Context) {
	v := &View{ctx: ctx, db: r.db, entries: make(map[string]*entry, len(r.jobs))}
	r.view = v
	if r.items != nil {
		v.store(r.keys, r.items)
		v.reads += unconfirmed
		v.reserved = r.reserved
		for _, key := range r.reserved {
			v.entry(key).oldTTL = true
		}
	}
	if len(r.jobs) > 1 {
		var keys [][]byte
		for _, job := range r.jobs {
			keys = append(keys, job.Reads...)
		}
		ctx, cancel := context.WithTimeout(ctx, sharedReadTime)
		defer cancel()
		err := v.fetchIn(ctx, v.missing(keys), r.apart)
		if err == nil {
			return
		}
		if ctx.Err() != nil { // a read that is given up does not report the lock for which it has waited
			metRival(ctx)
		}
		r.separate()
		r.jobs = r.jobs[:1]
	}
	v.prefetch(v.missing(r.jobs[0].Reads), r.apart)
}

var errInterrupted = &Error{Code: Unknown, Reason: "the node has failed during a shared commit"}

// finish commits the view, and gives the tasks their results, or prepares the next round.
func (r *round) finish(ctx context.Context) {
	returned := false
	defer func() {
		if !returned { // a panic: the followers must not run again
			r.answer(errInterrupted)
		}
	}()
	out, err := r.commit(ctx)
	returned = true
	switch {
	case err == nil && (out == nil || out.Decision == command.DecideThen):
		r.answer(nil)
	case err == nil:
		r.lose(out.Failed)
	case IsUnknown(err), r.alone():
		r.answer(err)
	default: // one job may have caused it, and the others must not suffer
		r.separate()
		if !HasTime(r.first.ctx) {
			r.first.fail(Abort(AsError(err, false).Reason))
		}
	}
}

// alone reports whether no other job has used the memory of the first, or shortened its time.
func (r *round) alone() bool { return len(r.jobs) == 1 && len(r.followers) == 0 }

// commit confirms that the reads were of one moment, and makes the writes at that moment. A refusal is confirmed too: a script may have
// exceeded a limit only because it saw a state that never existed. The outcome is nil if no transaction is needed.
func (r *round) commit(ctx context.Context) (out *txn.Outcome, err error) {
	v := r.view
	if IsFailure(v.err) || errors.Is(v.err, errTooMuch) && !r.alone() {
		return nil, v.err
	}
	if v.reads >= unconfirmed {
		v.expireOutlived(ctx)
	}
	writes, size := v.writes(), 0
	if writes {
		size = v.written
		r.compareReserved()
	}
	if writes || v.reads >= unconfirmed {
		if request := v.request(writes); len(request.If)+len(request.Then) > 0 {
			request.Reserved = r.reserved != nil && r.items != nil
			out, err = r.db.transact(r.forAllClients(ctx), request, size)
		}
	}
	return out, err
}

// compareReserved makes the commit compare the reserved keys that it overwrites. A leader knows the holder of a reservation by that.
func (r *round) compareReserved() {
	for i := range r.items {
		e := r.view.entry(r.keys[i])
		e.read = e.read || e.changed()
	}
}

// answer hands out the results, or err in their place.
func (r *round) answer(err error) {
	rest := r.results
	next := func(t *task) {
		n := min(len(t.jobs), len(rest))
		t.results, rest = rest[:n], rest[n:]
		if err != nil {
			failAll(t.results, err)
		}
	}
	next(r.first)
	r.results[0].Separated, r.results[0].Large = r.first.separated, r.view.loaded >= maxSharedBytes/2
	for _, t := range r.followers {
		if len(rest) == 0 {
			t.limit = min(t.limit, Growth*len(r.results))
			continue
		}
		next(t)
		claim := budget.Of(t.ctx)
		for i := range t.results {
			claim.Set(claim.Bytes() + int64(t.results[i].Reply.MaxLen()))
		}
	}
}

var errOthersUnknown = Abort("the command has written nothing, and its reply depends on other writes whose outcome is unknown")

// failAll replaces the results of one task by err. A task without writes gets no UNKNOWN: its client would ask for the status of the
// transaction, and take "committed" for its own success. In a task with writes all jobs get it, since no write may follow an ABORTED.
func failAll(results []Result, err error) {
	if IsUnknown(err) && !slices.ContainsFunc(results, func(r Result) bool { return r.Wrote }) {
		err = errOthersUnknown
	}
	for i := range results {
		results[i] = Result{Err: err, Wrote: results[i].Wrote && IsUnknown(err)}
	}
}

// lose prepares the round after a conflict. Each loss reserves another key of the first job or halves the jobs, so that job finally wins.
// The first loss reserves no key that is only read: after one write, all its readers would take turns. It leaves a pipeline all its jobs,
// since the next round reserves what they update.
func (r *round) lose(failed []txn.Failure) {
	t := r.first
	metRival(t.ctx)
	known := len(t.lost)
	for i := range failed {
		key := failed[i].Key
		own := contains(t.jobs[0].Reads, key)
		if own && !contains(t.lost, key) && (t.hasLost || contains(t.turns, key) || r.view.entry(key).changed()) {
			t.lost = append(t.lost, key)
		}
		if own || len(r.followers) == 0 || contains(t.turns, key) {
			r.db.hot.mark(key)
		}
	}
	if t.hasLost {
		t.jobs = t.jobs[:1]
	}
	if len(t.lost) == known {
		t.limit = min(t.limit, max(len(r.results)/2, len(t.jobs)))
	}
	t.lost = t.lost[max(len(t.lost)-MaxKeys, 0):]
	t.hasLost = true
	if !HasTime(t.ctx) {
		t.fail(errContended)
	}
}

// separate follows an error that any job may have caused. The first runs alone, and the followers try with half as many.
func (r *round) separate() {
	r.first.limit = 1
	r.first.separated = true
	for _, t := range r.followers {
		t.limit = max(len(r.jobs)/2, 1)
	}
}
