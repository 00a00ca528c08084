package client

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// slotRuns is the longest pause, in runs, during which a writer keeps its slot. The other writers of its keys wait meanwhile.
	slotRuns = 32
	// limitGrowth is added to a queue's limit for each writer that finished without a conflict.
	limitGrowth = 1. / 8
)

// waitQueues order the writers of one Client that want contended keys: keys on which writers have conflicted. The
// writers of a queue run in order of arrival, one at a time, or several while they do not conflict.
//
// With random pauses alone, the writer that has just succeeded retries first and succeeds again, while those that have
// waited longest pause longest. Writers of other Clients are not in the queues; pauses alone separate them.
type waitQueues struct {
	count   atomic.Int32 // keys that have a queue
	fastest atomic.Int64 // the shortest time of a commit that has succeeded; 0 before the first
	mu      sync.Mutex   // guards byKey and all queues in it
	byKey   map[string]*waitQueue
}

// waitQueue serves one or more keys that are written together. It exists while a writer waits or runs in it, until it is abandoned.
type waitQueue struct {
	keys     []string
	waiting  []queuedWriter // in order of arrival
	lastSlot time.Time      // when a writer last got a slot
	running  int            // writers that hold a slot
	limit    float64        // of running: halved after a conflict, grows after a success
}

type queuedWriter struct {
	slot chan struct{} // closed when it gets a slot
	late time.Time     // see retrier.late
}

// find returns the queue of key, nil if it has none.
func (q *waitQueues) find(key string) *waitQueue {
	if q.count.Load() == 0 {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.byKey[key]
}

// open returns the queue of the first key that has one, or else a new queue. Keys without a queue get this one; keys that
// have another queue keep it.
func (q *waitQueues) open(keys []string) *waitQueue {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byKey == nil {
		q.byKey = make(map[string]*waitQueue)
	}
	w := &waitQueue{limit: 1}
	if i := slices.IndexFunc(keys, func(k string) bool { return q.byKey[k] != nil }); i >= 0 {
		w = q.byKey[keys[i]]
	}
	for _, k := range keys {
		if q.byKey[k] == nil {
			q.byKey[k] = w
			w.keys = append(w.keys, k)
			q.count.Add(1)
		}
	}
	return w
}

// acquire waits for a slot in w. It gives up when ctx ends, or when no writer has got a slot for maxConflictPause, because
// the writer that holds the slot may hang. It reports whether it got the slot; the caller must then release it.
func (q *waitQueues) acquire(ctx context.Context, w *waitQueue, late time.Time) bool {
	slot := make(chan struct{})
	q.mu.Lock()
	w.waiting = append(w.waiting, queuedWriter{slot, late})
	q.grant(w)
	q.mu.Unlock()

	timer := time.NewTimer(maxConflictPause)
	defer timer.Stop()
	for {
		select {
		case <-slot:
			return true
		case <-timer.C:
			if left := maxConflictPause - q.sinceSlot(w); left > 0 {
				timer.Reset(left)
				continue
			}
			q.abandon(w)
		case <-ctx.Done():
		}
		return !q.cancel(w, slot)
	}
}

// sinceSlot returns the time since a writer last got a slot.
func (q *waitQueues) sinceSlot(w *waitQueue) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return time.Since(w.lastSlot)
}

// abandon takes the keys away from w, so that later writers do not wait for one that hangs. Their next conflict opens a new queue.
func (q *waitQueues) abandon(w *waitQueue) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.remove(w)
}

// remove deletes w from byKey. Its writers keep their slots and places. q.mu is held.
func (q *waitQueues) remove(w *waitQueue) {
	for _, k := range w.keys {
		delete(q.byKey, k)
	}
	q.count.Add(-int32(len(w.keys)))
	w.keys = nil
}

// cancel removes a waiting writer from w. It reports false if the writer has got its slot meanwhile.
func (q *waitQueues) cancel(w *waitQueue, slot chan struct{}) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.IndexFunc(w.waiting, func(o queuedWriter) bool { return o.slot == slot })
	if i >= 0 {
		w.waiting = slices.Delete(w.waiting, i, i+1)
	}
	return i >= 0
}

// grant gives free slots to the writers that have waited longest, and deletes w if it is empty. q.mu is held.
//
// Late writers come last. Otherwise, in a queue that is longer than the timeouts, each would get its slot with too little time to use it.
func (q *waitQueues) grant(w *waitQueue) {
	for len(w.waiting) > 0 && w.running < int(w.limit) {
		w.lastSlot = time.Now()
		i := max(0, slices.IndexFunc(w.waiting, func(o queuedWriter) bool { return !passed(o.late, w.lastSlot) }))
		close(w.waiting[i].slot)
		w.waiting = slices.Delete(w.waiting, i, i+1)
		w.running++
	}
	if w.running == 0 {
		q.remove(w)
	}
}

// shrink halves the limit of w after a conflict of a writer that holds a slot.
func (q *waitQueues) shrink(w *waitQueue) {
	q.mu.Lock()
	defer q.mu.Unlock()
	w.limit = max(1, w.limit/2)
}

// release returns a slot. clean says that its writer had no conflict while it held the slot.
func (q *waitQueues) release(w *waitQueue, clean bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if clean {
		w.limit += limitGrowth
	}
	w.running--
	q.grant(w)
}

// retrier repeats a read-modify-write until no other writer interferes.
type retrier struct {
	queues          *waitQueues
	called          time.Time     // the start of the first run
	window          time.Duration // the part of the last pause's limit that grows
	started         time.Time     // of the current run, moved forward by its wait for a slot
	committing      time.Time     // when the last commit or check was sent
	waited          bool          // the current run has waited for a slot, successfully or not
	conflicts       int           // of all runs
	slot            *waitQueue    // the queue in which it holds a slot, nil if none
	conflictsBefore int           // conflicts when it got the slot
}

func (q *waitQueues) newRetrier() retrier {
	now := time.Now()
	return retrier{queues: q, called: now, started: now}
}

// late returns when the call's reserve begins; zero without a deadline. A commit that begins then may be cut short, which leaves its
// outcome unknown.
func (r *retrier) late(ctx context.Context) time.Time {
	deadline, ok := ctx.Deadline()
	if !ok {
		return time.Time{}
	}
	return deadline.Add(-reserveOf(deadline.Sub(r.called)))
}

func passed(t, now time.Time) bool { return !t.IsZero() && now.After(t) }

// beforeRead must be called before key is read. It waits for a slot if key has a queue, at most once in each run.
func (r *retrier) beforeRead(ctx context.Context, key string) {
	if r.slot == nil && !r.waited {
		r.acquire(ctx, r.queues.find(key))
	}
}

func (r *retrier) acquire(ctx context.Context, w *waitQueue) {
	if w == nil {
		return
	}
	r.waited = true
	begun := time.Now()
	if r.queues.acquire(ctx, w, r.late(ctx)) {
		r.slot, r.conflictsBefore = w, r.conflicts
	}
	r.started = r.started.Add(time.Since(begun))
}

// beforeCommit must be called before a run's writes are sent. It reports false if other writers have made the call late.
func (r *retrier) beforeCommit(ctx context.Context) bool {
	r.committing = time.Now()
	return r.conflicts == 0 && !r.waited || !passed(r.late(ctx), r.committing)
}

// committed must be called after a commit has succeeded.
func (r *retrier) committed() {
	took := max(int64(time.Since(r.committing)), 1)
	if fastest := r.queues.fastest.Load(); fastest == 0 || took < fastest {
		r.queues.fastest.CompareAndSwap(fastest, took) // a lost update only makes it a little too long
	}
}

// retry waits before the next run, after a conflict on keys; keys is empty if they are not known. It reports false at once
// if the call would be late after another run as long as the last one.
func (r *retrier) retry(ctx context.Context, keys ...string) bool {
	r.conflicts++
	if passed(r.late(ctx), time.Now().Add(r.lastRun())) {
		return false
	}
	pause := r.nextPause(ctx)
	resume, long := time.Now().Add(pause), pause > slotRuns*r.lastRun()
	r.waited = false
	if r.slot != nil {
		r.queues.shrink(r.slot)
	}
	if long {
		r.done()
	} else if r.slot == nil && len(keys) > 0 {
		r.acquire(ctx, r.queues.open(keys)) // the wait counts as a part of the pause
	}
	ok := wait(ctx, time.Until(resume))
	r.started = time.Now()
	return ok && ctx.Err() == nil
}

// lastRun returns how long the run has taken that has just ended.
func (r *retrier) lastRun() time.Duration { return max(time.Since(r.started), time.Millisecond) }

// nextPause draws the pause after a run that has lost.
//
// A key takes about one commit in the time of one run, so writers that met by chance need a pause of a run or two. But runs that lose
// load the nodes, and enough of them bring the commits to a halt. That shows as a delay: the lost commit took longer than the client's
// fastest one, which a slow function or distant nodes do not cause. So the pause has a window too, which is at least 16 times the
// delay, and grows fourfold with each loss. A pause leaves time for another run.
func (r *retrier) nextPause(ctx context.Context) time.Duration {
	const growth, mostRuns, longest = 4, 1000, 30 * time.Second
	run := r.lastRun()
	delay := min(time.Since(r.committing), run) - time.Duration(r.queues.fastest.Load())
	r.window = min(growth*max(r.window, 4*delay, time.Millisecond/2), mostRuns*min(run, longest/mostRuns))
	pause := rand.N(min(2*run+r.window, longest))
	if late := r.late(ctx); !late.IsZero() {
		pause = min(pause, (time.Until(late)-run)/4*3)
	}
	return pause
}

// done releases the slot, if there is one.
func (r *retrier) done() {
	if r.slot != nil {
		r.queues.release(r.slot, r.conflicts == r.conflictsBefore)
		r.slot = nil
	}
}
