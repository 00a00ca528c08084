package sim

import (
	"cmp"
	"container/heap"
	"time"
)

// event is a function to call at a point in virtual time. Events at the same time run in the order in which they were planned.
type event struct {
	at  time.Duration
	seq uint64
	do  func()
}

// eventQueue is a heap ordered by time.
type eventQueue []event

func (a eventQueue) Len() int { return len(a) }

func (a eventQueue) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(a[i].at, a[j].at), cmp.Compare(a[i].seq, a[j].seq)) < 0
}

func (a eventQueue) Swap(i, j int) { a[i], a[j] = a[j], a[i] }

// Push implements heap.Interface.
func (a *eventQueue) Push(x any) { *a = append(*a, x.(event)) }

// Pop implements heap.Interface.
func (a *eventQueue) Pop() any {
	old := *a
	last := old[len(old)-1]
	old[len(old)-1] = event{}
	*a = old[:len(old)-1]
	return last
}

// after calls do after d of virtual time.
func (w *world) after(d time.Duration, do func()) {
	w.seq++
	heap.Push(&w.queue, event{w.now + d, w.seq, do})
}

// maxEventsPerSecond ends a run that would never finish. Runs have about 2,000 events in a virtual second.
const maxEventsPerSecond = 50_000

// runUntil executes events up to a point in time, or until a check fails.
func (w *world) runUntil(end time.Duration) {
	for len(w.queue) > 0 && w.queue[0].at <= end && w.violation == nil {
		e := heap.Pop(&w.queue).(event)
		w.now = e.at
		w.eventCount++
		e.do()
		if w.eventCount > maxEventsPerSecond*int(10+w.now/time.Second) {
			w.violate("%d events: messages multiply", w.eventCount)
		}
	}
	if w.violation == nil {
		w.now = max(w.now, end)
	}
}

// randomDuration returns a duration in [lo, hi).
func (w *world) randomDuration(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(w.rng.Int64N(int64(hi-lo)))
}

// chance returns true with probability p.
func (w *world) chance(p float64) bool { return w.rng.Float64() < p }
