package keyspace

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/txn"
)

// reservation is a call of Store.Reserve. It can outlast the task that has begun it. Otherwise a node would lose its place at the leader
// whenever its oldest task runs out of time, and a long queue would never move.
type reservation struct {
	keys   [][]byte
	items  []txn.Item    // nil if nothing is reserved
	read   time.Time     // the leaders have read items no earlier
	ready  chan struct{} // closed when items is set
	end    func()        // the release of the Store; set with items
	cancel func()        // ends the call and its goroutine
}

// release ends the call or the reservation. It tells the leaders before it returns, so that the holder's next write does not overtake that.
func (r *reservation) release() {
	select {
	case <-r.ready:
		r.end()
	default:
	}
	r.cancel()
}

// answerTime is more than a leader's answer travels in a healthy cluster. After a slower one a round may see a key for that much too long.
const answerTime = 200 * time.Millisecond

// reserveFunc is Store.Reserve.
type reserveFunc func(ctx context.Context, keys [][]byte) (items []txn.Item, release func())

func (db *DB) newReservation(ctx context.Context, keys [][]byte, reserve reserveFunc) *reservation {
	var pool *budget.Pool
	if claim := budget.Of(ctx); claim != nil {
		pool = claim.Pool
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 4*Timeout)
	r := &reservation{keys: keys, read: time.Now(), ready: make(chan struct{}), cancel: cancel}
	go func() {
		ctx := budget.NewContext(ctx, pool)
		defer ctx.Claim.Release()
		items, release := reserve(ctx, keys)
		r.items, r.end = items, sync.OnceFunc(release)
		defer r.end()
		if time.Since(r.read) > answerTime && !db.spread(keys) { // the rest was the wait for its turn
			r.read = time.Now().Add(-answerTime)
		}
		close(r.ready)
		<-ctx.Done()
	}()
	return r
}

// dropExpired removes the items whose deadlines have passed by now. The conditions of a commit would not notice that.
func (db *DB) dropExpired(ctx context.Context, r *reservation) {
	age := time.Since(r.read) + time.Millisecond // the partition clock is rounded down
	var due [][]byte
	for i := range r.items {
		if ttl := r.items[i].TTL; ttl != 0 && ttl <= age {
			due = append(due, r.keys[i])
		}
	}
	if len(due) == 0 {
		return
	}
	db.hot.mark(due...) // without a reservation, both the next expiry and its commit would wait for those of other nodes
	absent := db.store.Expire(ctx, due)
	for i := range r.items {
		if absent[string(r.keys[i])] {
			r.items[i] = txn.Item{}
		}
	}
}

// longQueue is the number of tasks that makes a key a bottleneck, if they wait for nothing but it.
const longQueue = 8

// findBottlenecks notes the keys that a long queue has in common, and reports whether first has a bottleneck.
func (db *DB) findBottlenecks(first *task, waiting []*task) bool {
	if len(waiting) >= longQueue && len(first.turns) <= fewKeys {
		for _, key := range first.turns {
			if !slices.ContainsFunc(waiting[:longQueue], func(t *task) bool { return !contains(t.turns, key) }) {
				db.bottlenecks.mark(key)
			}
		}
	}
	return len(db.bottlenecks.among(first.turns, false)) > 0
}

// isWide reports whether t is a pipeline that updates many keys. It reserves all of them, hot or not, which takes no longer than a read.
// Such a commit would lose to any write of one key. And after a conflict it would lock one partition after the other, in everybody's way.
func (t *task) isWide() bool { return min(len(t.jobs), t.limit) > 1 && len(t.turns) > fewKeys }

// keysToReserve returns the keys that a round of t reserves. Two nodes should not each reserve a key that the other's commit needs. So a
// transfer reserves both accounts if one is hot. But a sale reserves only its bottleneck, the stock, since another node's round has the
// wallets of many buyers.
func (db *DB) keysToReserve(t *task) [][]byte {
	if t.isWide() {
		return distinct(slices.Concat(t.turns, t.lost))
	}
	keys := db.hot.among(t.turns, false)
	if len(keys)+len(t.lost) == 0 {
		return nil
	}
	if bottlenecks := db.bottlenecks.among(t.turns, false); len(bottlenecks) > 0 {
		keys = bottlenecks
	} else if len(t.turns) <= fewKeys {
		keys = t.turns
	}
	return distinct(slices.Concat(keys, t.lost))
}

// reserve has the leaders delay other writers of the keys on which t would probably lose. It returns nil if there are none.
// It reports false if too little time is left for an attempt.
func (db *DB) reserve(t *task) (*reservation, bool) {
	keys := db.keysToReserve(t)
	r := db.queues.adopt(t, keys)
	switch {
	case r != nil:
	case len(keys) == 0:
		return nil, true
	default:
		r = db.newReservation(t.ctx, keys, db.reserveKeys)
	}
	if !t.isWide() {
		traffic.Of(t.ctx).Release()
	}
	select {
	case <-r.ready:
		return r, true
	case <-time.After(timeLeft(t.ctx) - attemptTime):
	case <-t.ctx.Done():
	}
	db.queues.passOn(t, r)
	return nil, false
}

// passOn leaves r to the tasks behind t.
func (q *keyQueues) passOn(t *task, r *reservation) {
	if len(t.turns) == 0 {
		r.release()
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	t.longestQueue().reservation = r
}

// adopt returns a reservation with keys that was passed on to t, or nil. It releases any other.
func (q *keyQueues) adopt(t *task, keys [][]byte) (found *reservation) {
	if len(t.turns) == 0 {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, k := range t.queues {
		switch r := k.reservation; {
		case r == nil:
		case found != nil, slices.ContainsFunc(keys, func(key []byte) bool { return !contains(r.keys, key) }):
			r.release()
		default:
			found = r
		}
		k.reservation = nil
	}
	return found
}
