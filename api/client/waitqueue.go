package client

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// limitGrowth is added to a queue's limit for each writer that finished without a conflict.
const limitGrowth = 1. / 8

// waitQueues order the writers of one Client that want contended keys: keys on which writers have conflicted. The
// writers of a queue run in order of arrival, one at a time, or several while they do not conflict.
//
// Writers of other Clients are not in the queues. They take turns by reservations, for each of which a request waits at a node. The queues
// keep the number of these requests low.
type waitQueues struct {
	count atomic.Int32 // keys that have a queue
	mu    sync.Mutex   // guards byKey and all queues in it
	byKey map[string]*waitQueue
}

// waitQueue serves one or more keys that are written together. It exists while a writer waits or runs in it, until it is abandoned.
type waitQueue struct {
	keys     []string
	waiting  []queuedWriter // in order of arrival
	lastSlot time.Time      // when a writer last got a slot
	lastRun  time.Duration  // the time that the last holder of a slot took before its commit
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
// Writers that would be late after a run come last. Otherwise, in a queue that is longer than the timeouts, each would get its slot with too
// little time to use it.
func (q *waitQueues) grant(w *waitQueue) {
	for len(w.waiting) > 0 && w.running < int(w.limit) {
		w.lastSlot = time.Now()
		commit := w.lastSlot.Add(w.lastRun)
		i := max(0, slices.IndexFunc(w.waiting, func(o queuedWriter) bool { return !passed(o.late, commit) }))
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

// release returns a slot. run is the time that its writer took before its commit. clean says that the writer had no conflict while it
// held the slot.
func (q *waitQueues) release(w *waitQueue, run time.Duration, clean bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if clean {
		w.limit += limitGrowth
	}
	w.lastRun = run
	w.running--
	q.grant(w)
}
