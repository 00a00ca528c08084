package keyspace

import (
	"context"
	"sync"
	"time"
)

// keyQueues lets the jobs of a node take turns on each key. It only saves attempts: the conditions of the commit keep jobs apart.
type keyQueues struct {
	mu    sync.Mutex // guards byKey, and the users of its queues
	byKey map[string]*keyQueue
}

type keyQueue struct {
	key   string
	turn  chan struct{} // full while a job has the turn. Senders are served in the order of their arrival
	users int           // jobs that have the turn or wait for it
}

func (q *keyQueues) join(key []byte) *keyQueue {
	q.mu.Lock()
	defer q.mu.Unlock()
	k := q.byKey[string(key)]
	if k == nil {
		if q.byKey == nil {
			q.byKey = make(map[string]*keyQueue)
		}
		k = &keyQueue{key: string(key), turn: make(chan struct{}, 1)}
		q.byKey[k.key] = k
	}
	k.users++
	return k
}

func (q *keyQueues) quit(k *keyQueue) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if k.users--; k.users == 0 {
		delete(q.byKey, k.key)
	}
}

// turn is the place of one job in the queues of its keys.
type turn struct {
	queues *keyQueues
	held   []*keyQueue
}

// await waits for the turn on all keys. They are ascending, so jobs cannot deadlock, and include those of an earlier call. It reports false
// once too little time is left for the job.
func (t *turn) await(ctx context.Context, keys [][]byte) bool {
	if len(keys) == len(t.held) {
		return true
	}
	t.leave()
	for _, key := range keys {
		k := t.queues.join(key)
		if !k.await(ctx) {
			t.queues.quit(k)
			return false
		}
		t.held = append(t.held, k)
	}
	return true
}

func (k *keyQueue) await(ctx context.Context) bool {
	select {
	case k.turn <- struct{}{}:
		return true
	default:
	}
	select {
	case k.turn <- struct{}{}:
		return true
	case <-time.After(timeLeft(ctx) - 2*outcomeTime):
	case <-ctx.Done():
	}
	return false
}

func (t *turn) leave() {
	for _, k := range t.held {
		<-k.turn
		t.queues.quit(k)
	}
	t.held = nil
}
