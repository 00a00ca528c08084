package client

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
)

// contention is what the calls of one Client share about the keys on which they conflict.
type contention struct {
	queues waitQueues
	hot    hotKeys
}

// retrier repeats a read-modify-write until no other writer interferes.
//
// A run that follows a conflict first waits for the other callers of its client, and then for a reservation of its keys. Both waits are in
// the order of arrival, so no call starves. A call pauses only if it loses again: the nodes may give no reservations, or the
// function may use other keys in each run.
type retrier struct {
	*contention
	nodes reserver

	called     time.Time     // the start of the first run
	started    time.Time     // of the current run, moved forward by its waits
	computed   time.Duration // the time that the last run took before its commit
	conflicts  int           // of all runs
	pauseLimit time.Duration // of the last pause

	waited          bool       // the current run has waited for a slot or a reservation, successfully or not
	slot            *waitQueue // the queue in which it holds a slot, nil if none
	conflictsBefore int        // conflicts when it got the slot

	asked       []reservedKey // what the current run has asked to reserve, nil for nothing
	hotKey      string        // the key in asked, if the run has asked for it only because it is hot
	reservation reservation   // that it holds
	items       []api.Item    // that came with the reservation
}

func (c *Client) newRetrier() retrier { return c.contention.newRetrier(c) }

func (c *contention) newRetrier(nodes reserver) retrier {
	now := time.Now()
	return retrier{contention: c, nodes: nodes, called: now, started: now}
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

// beforeUse must be called before key is read or written. A run that has reserved a hot key gives that up when it goes on to another key.
// A transaction may have locked the other key, and wait for the hot one.
func (r *retrier) beforeUse(ctx context.Context, key string) {
	if r.hotKey != "" && r.hotKey != key {
		r.hot.forget(r.hotKey)
		r.release(ctx)
		r.asked = nil
	}
}

// beforeRead must be called before key is read. It waits for a slot if key has a queue, at most once in each run.
func (r *retrier) beforeRead(ctx context.Context, key string) {
	r.beforeUse(ctx, key)
	if r.slot == nil && !r.waited {
		r.acquire(ctx, r.queues.find(key))
	}
}

// beforeGet is beforeRead for a key that is read alone. It reserves a hot key. It returns the result of reserved.
func (r *retrier) beforeGet(ctx context.Context, key string) (Item, bool) {
	r.beforeRead(ctx, key)
	if r.asked == nil && r.hot.take(key) {
		r.reserve(ctx, []reservedKey{{name: key}})
		r.hotKey = key
	}
	return r.reserved(key)
}

// reserved returns the item of key, if that came with the reservation. It may be outdated. An absent key has no version and a nil value.
func (r *retrier) reserved(key string) (_ Item, ok bool) {
	i := slices.IndexFunc(r.items, func(it api.Item) bool { return string(it.Key) == key })
	if i < 0 || r.items[i].Version == 0 {
		return Item{}, i >= 0
	}
	it := &r.items[i]
	return Item{Value: append([]byte{}, it.Value...), Version: it.Version, ContentType: cmp.Or(it.ContentType, api.TypeOctetStream)}, true
}

func (r *retrier) acquire(ctx context.Context, w *waitQueue) {
	if w == nil {
		return
	}
	defer r.noteWait(time.Now())
	if r.queues.acquire(ctx, w, r.late(ctx)) {
		r.slot, r.conflictsBefore = w, r.conflicts
	}
}

// reserve asks for a reservation that outlasts the function. If none can, the other writers would wait in vain.
func (r *retrier) reserve(ctx context.Context, keys []reservedKey) {
	defer r.noteWait(time.Now())
	r.asked = keys
	wait := maxReservationWait
	if late := r.late(ctx); !late.IsZero() {
		wait = min(wait, time.Until(late)-r.computed)
	}
	if wait >= api.MinTimeout && r.computed < api.MaxReservationTTL {
		ttl := min(max(2*r.computed, api.MinReservationTTL), api.MaxReservationTTL)
		r.reservation, r.items = r.nodes.reserve(ctx, keys, ttl, wait)
	}
}

func (r *retrier) noteWait(begun time.Time) {
	r.waited = true
	r.started = r.started.Add(time.Since(begun))
}

// beforeCommit must be called before a run's writes are sent. It reports false if other writers have made the call late. The holder of a
// reservation commits in any case. In a queue that is longer than the timeouts, every turn comes at the last moment.
func (r *retrier) beforeCommit(ctx context.Context) bool {
	r.computed = time.Since(r.started)
	return r.reservation != "" || r.conflicts == 0 && !r.waited || !passed(r.late(ctx), time.Now())
}

// afterCommit takes the result of a request that has named the reservation. If a node has judged the request, it has ended the reservation.
func (r *retrier) afterCommit(err error) {
	if err == nil || errors.Is(err, ErrConditionFailed) {
		r.reservation = ""
	}
}

// retry prepares the next run after a conflict. lost has the keys that have changed, if they are known, and wanted has those to reserve. It
// reports false at once if the call would be late after another run.
func (r *retrier) retry(ctx context.Context, lost []string, wanted []reservedKey) bool {
	r.conflicts++
	r.release(ctx)
	if passed(r.late(ctx), time.Now().Add(r.computed)) {
		return false
	}
	if r.slot != nil {
		r.queues.shrink(r.slot)
	}
	if r.conflicts > 1 && !r.pause(ctx) {
		return false
	}
	r.waited, r.started = false, time.Now()
	if r.slot == nil && len(lost) > 0 {
		r.acquire(ctx, r.queues.open(lost))
	}
	if wanted = distinctKeys(slices.Concat(wanted, r.asked)); len(wanted) > 0 {
		r.reserve(ctx, wanted)
		r.hot.note(wanted, r.reservation != "" && 2*r.computed <= api.MinReservationTTL) // a first run gets the shortest reservation
	}
	return ctx.Err() == nil
}

// pause waits for a random time. Runs that lose load the nodes, and enough of them bring the commits to a halt. So the pause is measured in
// runs, which take longer then, and it grows fourfold each time. The other callers of the client share a short pause, but not a long one.
func (r *retrier) pause(ctx context.Context) bool {
	const longest, sharedRuns = 30 * time.Second, 32
	run := max(time.Since(r.started), time.Millisecond)
	r.pauseLimit = min(4*max(r.pauseLimit, run), longest)
	pause := rand.N(r.pauseLimit)
	if late := r.late(ctx); !late.IsZero() {
		pause = min(pause, time.Until(late)/4*3)
	}
	if pause > sharedRuns*run {
		r.releaseSlot()
	}
	return wait(ctx, pause)
}

// release ends the reservation, unless the commit has done that.
func (r *retrier) release(ctx context.Context) {
	if r.reservation != "" {
		r.nodes.release(ctx, r.reservation)
	}
	r.reservation, r.items = "", nil
	r.hotKey = ""
}

func (r *retrier) releaseSlot() {
	if r.slot != nil {
		r.queues.release(r.slot, r.computed, r.conflicts == r.conflictsBefore)
		r.slot = nil
	}
}

// done gives up all that the call holds.
func (r *retrier) done(ctx context.Context) {
	r.release(ctx)
	r.releaseSlot()
}
