package keyspace

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
)

// keyQueues lets the tasks of a node take turns on each key. It only saves attempts: the conditions of the commit keep jobs apart.
//
// A task joins all its queues at once, and has the turn when it is the first in each. So tasks cannot deadlock. Each connection has at
// most one task, which bounds the queues. Waiting tasks hold at most half of the pool of clients: those that have the turn need the rest.
type keyQueues struct {
	memory atomic.Int64 // that waiting tasks hold

	mu    sync.Mutex // guards byKey, its queues, and the place of each task
	byKey map[string]*keyQueue
}

type keyQueue struct {
	key         string
	tasks       []*task      // in the order of their arrival
	reservation *reservation // see passOn; usually nil
}

// place is the state of a task in the queues.
type place struct {
	queues []*keyQueue
	taken  bool          // the round of another task has it, and may change it
	wake   chan struct{} // gets a token when it has the turn, or is given back

	queuedAt string // the key of its longest queue when it last had to wait; only join sets it
}

func (t *task) isFirst() bool {
	return !slices.ContainsFunc(t.queues, func(k *keyQueue) bool { return k.tasks[0] != t })
}

func (t *task) longestQueue() *keyQueue {
	return slices.MaxFunc(t.queues, func(a, b *keyQueue) int { return len(a.tasks) - len(b.tasks) })
}

func (t *task) signal() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// join adds t to the queues of its turns, and reports whether it has the turn. If not, the caller must call await next.
func (q *keyQueues) join(t *task) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, key := range t.turns {
		k := q.byKey[string(key)]
		if k == nil {
			k = &keyQueue{key: string(key)}
			q.byKey[k.key] = k
		}
		k.tasks = append(k.tasks, t)
		t.queues = append(t.queues, k)
	}
	if t.isFirst() {
		return true
	}
	t.wake, t.queuedAt = make(chan struct{}, 1), t.longestQueue().key
	return false
}

// await waits until t has the turn or its results. Those are an error once too little time is left for an attempt, or if the waiting
// tasks hold too much memory. t holds so many bytes.
func (q *keyQueues) await(t *task, memory int64) {
	var refusal error
	if memory > budget.Small {
		defer q.memory.Add(-memory)
		if all := q.memory.Add(memory); all > memory && all > budget.Of(t.ctx).Limit()/2 {
			refusal = errNoMemory
		}
	}
	timer := time.NewTimer(timeLeft(t.ctx) - attemptTime)
	defer timer.Stop()
	for canceled := t.ctx.Done(); !q.endWait(t, refusal); {
		select {
		case <-t.wake:
		case <-timer.C:
			refusal = errContended
		case <-canceled:
			refusal, canceled = errContended, nil
		}
	}
}

func (q *keyQueues) endWait(t *task, refusal error) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case t.taken: // its writes may be on their way
		return false
	case t.results != nil:
		return true
	case refusal != nil:
		t.fail(refusal)
		q.remove(t)
		return true
	}
	return t.isFirst()
}

// take returns tasks that wait only for first and for each other, in their order. If any task waits behind first,
// choose is called with the mutex held, and says how many of these to take.
func (q *keyQueues) take(first *task, choose func([]*task) int) (taken []*task) {
	if len(first.turns) == 0 {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	longest := first.longestQueue()
	if len(longest.tasks) == 1 {
		return nil
	}
	ahead := make(map[*keyQueue]int)
	for _, t := range longest.tasks[:min(len(longest.tasks), max(first.limit, longQueue)+1)] {
		if slices.ContainsFunc(t.queues, func(k *keyQueue) bool { return k.tasks[ahead[k]] != t }) {
			break
		}
		taken = append(taken, t)
		for _, k := range t.queues {
			ahead[k]++
		}
	}
	taken = taken[1 : 1+choose(taken[1:])]
	for _, t := range taken {
		t.taken = true
	}
	return taken
}

// giveBack undoes take. Tasks without results keep their places.
func (q *keyQueues) giveBack(taken []*task) {
	if len(taken) == 0 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, t := range taken {
		t.taken = false
		if t.results != nil {
			q.remove(t)
		}
		t.signal()
	}
}

func (q *keyQueues) leave(t *task) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.remove(t)
}

func (q *keyQueues) remove(t *task) {
	for _, k := range t.queues {
		i := slices.Index(k.tasks, t)
		k.tasks = slices.Delete(k.tasks, i, i+1)
		if len(k.tasks) == 0 {
			delete(q.byKey, k.key)
			if k.reservation != nil {
				k.reservation.release()
			}
		} else if i == 0 {
			k.tasks[0].signal()
		}
	}
	t.queues = nil
}
