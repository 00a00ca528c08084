package sim

import (
	"strconv"
	"time"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// lockClient takes one lock after the other and writes the keys that it guards. Sometimes it pauses for longer than the lock's TTL
// and then continues.
type lockClient struct {
	w  *world
	id int
}

const (
	lockNames   = 3
	guardedKeys = 2 // for each lock, in any partition
	minLockTTL  = 300 * time.Millisecond
	maxLockTTL  = 3 * time.Second
	maxLockWait = 6 * time.Second
)

func lockName(i int) string { return "lock/" + strconv.Itoa(i) }

func (w *world) startLockClients() {
	for i := range max(0, w.cfg.LockClients) {
		c := &lockClient{w: w, id: 2000 + i}
		w.after(w.randomDuration(0, time.Second), c.next)
	}
}

func (c *lockClient) next() {
	if c.w.clientsStopped {
		return
	}
	w := c.w
	again := func() { w.after(w.thinkTime(300*time.Millisecond), c.next) }
	gateway := w.randomNode()
	if gateway == nil {
		again()
		return
	}
	l := w.locks.all[w.rng.IntN(lockNames)]
	var wait time.Duration
	if w.chance(0.7) {
		wait = w.randomDuration(300*time.Millisecond, maxLockWait)
	}
	ttl := w.randomDuration(minLockTTL, maxLockTTL).Truncate(time.Millisecond)
	h := &heldLock{c: c, l: l, ttl: ttl, done: again}
	started := w.now
	acquire := gateway.txns.acquire(l, ttl, wait, func(r *command.LeaseReply, err error) { h.acquired(r, err, started) })
	if wait > 0 && w.chance(0.1) {
		w.after(w.randomDuration(0, wait), acquire.clientLeaves)
	}
}

// heldLock is a lock that the client believes to hold.
type heldLock struct {
	c     *lockClient
	l     *lock
	ttl   time.Duration
	grant *lockGrant
	steps int  // remaining actions before the release
	lost  bool // a node has told the client that the lock is lost
	done  func()
}

func (h *heldLock) acquired(r *command.LeaseReply, err error, started time.Duration) {
	w := h.c.w
	switch {
	case err != nil:
		w.stats.LockFailures++
		h.done()
		return
	case r.Kind == command.LeaseHeld:
		w.stats.LocksNotGranted++
		h.done()
		return
	case r.Kind != command.LeaseGranted:
		w.violate("lock %s: unexpected reply %d to an acquire", h.l.name, r.Kind)
		return
	}
	w.stats.LocksTaken++
	h.grant = h.l.recordGrant(r, started, h.ttl)
	h.steps = 1 + w.rng.IntN(6)
	if w.chance(0.1) {
		h.steps += 20
	}
	if w.now-started > h.ttl/3 {
		h.renew(h.step) // the grant is already old
		return
	}
	h.step()
}

// step runs the next action under the lock.
func (h *heldLock) step() {
	w := h.c.w
	h.steps--
	switch {
	case h.steps < 0 || h.lost:
		h.end()
	case w.chance(0.6):
		h.write(h.pause)
	default:
		h.renew(h.pause)
	}
}

// pause waits before the next action, sometimes for longer than the TTL.
func (h *heldLock) pause() {
	w := h.c.w
	d := w.randomDuration(time.Millisecond, h.ttl/3)
	if w.chance(0.1) {
		w.stats.ClientPauses++
		d = h.ttl + w.randomDuration(50*time.Millisecond, 4*time.Second)
		if w.chance(0.5) {
			h.steps = -1 // only one more write
			w.after(d, func() { h.write(h.end) })
			return
		}
	}
	w.after(d, h.step)
}

// end releases the lock, or lets it expire.
func (h *heldLock) end() {
	w := h.c.w
	switch {
	case h.lost && w.chance(0.5):
		h.lost = false
		h.write(h.done) // a correct client would stop here
	case w.chance(0.75):
		h.release()
	default:
		w.stats.Abandoned++
		h.done()
	}
}

func (h *heldLock) renew(then func()) {
	w := h.c.w
	gateway, sent := w.randomNode(), w.now
	if gateway == nil {
		w.after(w.randomDuration(0, 100*time.Millisecond), then)
		return
	}
	received := h.onceOrTimeout(then)
	c := command.Lease{FencingToken: h.grant.token}
	gateway.txns.sendLockCommand(h.l, command.KindRenewLease, c, commandTimeout, func(r *command.LeaseReply, _ bool) {
		switch {
		case r == nil:
		case r.Kind == command.LeaseGranted:
			w.stats.Renewals++
			h.grant.recordRenewal(r, sent)
		case r.Kind == command.LeaseLost:
			w.stats.LocksLost++
			h.lost = true
			h.grant.recordLoss("a renewal")
		default:
			w.violate("lock %s: unexpected reply %d to a renewal", h.l.name, r.Kind)
		}
		received()
	})
}

func (h *heldLock) release() {
	w := h.c.w
	gateway := w.randomNode()
	if gateway == nil {
		h.done()
		return
	}
	before := h.grant.released
	h.grant.released = true
	received := h.onceOrTimeout(h.done)
	c := command.Lease{FencingToken: h.grant.token}
	gateway.txns.sendLockCommand(h.l, command.KindReleaseLease, c, commandTimeout, func(r *command.LeaseReply, repeated bool) {
		switch {
		case r == nil:
		case r.Kind == command.LeaseReleased:
			w.stats.Released++
		case r.Kind == command.LeaseLost && !repeated && !before:
			h.grant.released = false
			h.grant.recordLoss("a release")
			h.grant.released = true
		case r.Kind != command.LeaseLost:
			w.violate("lock %s: unexpected reply %d to a release", h.l.name, r.Kind)
		}
		received()
	})
}

// onceOrTimeout returns a function that calls then once. If it is not called in time, because the node has died, then is called
// anyway.
func (h *heldLock) onceOrTimeout(then func()) func() {
	ended := false
	received := func() {
		if !ended {
			ended = true
			then()
		}
	}
	h.c.w.after(commandTimeout+time.Second, received)
	return received
}

// write writes guarded keys in a transaction with the condition that the lock is held.
func (h *heldLock) write(then func()) {
	w := h.c.w
	g := h.l.begin(h.grant)
	g.req.Protocol = []command.Protocol{command.Auto, command.Auto, command.TwoPhase, command.ThreePhase}[w.rng.IntN(4)]
	g.req.Timeout = w.randomDuration(300*time.Millisecond, 3*time.Second)
	if !w.cfg.Bugs.SkipLockCondition {
		g.req.If = []command.TxnCondition{{Test: command.TestFencingToken, Key: []byte(h.l.name), Want: h.grant.token}}
	}
	for _, i := range w.rng.Perm(guardedKeys)[:1+w.rng.IntN(guardedKeys)] {
		key := h.l.guardedKey(i)
		g.req.Then = append(g.req.Then, getOf(key), putOf(key, g.value()))
	}
	gateway := w.randomNode()
	if gateway == nil {
		w.after(w.randomDuration(0, 100*time.Millisecond), then)
		return
	}
	r := *g.req
	w.workload.byRequest[&r] = &g.clientTxn
	gateway.txns.transact(&r, func(o *txn.Outcome, _ error) {
		h.writeDone(g, o)
		then()
	})
}

func (h *heldLock) writeDone(g *guardedWrite, o *txn.Outcome) {
	w := h.c.w
	switch {
	case o == nil:
	case o.Decision == command.DecideThen:
		w.stats.GuardedWrites++
		g.recordResults(o.Results)
	default:
		w.stats.GuardedRefused++
		h.lost = true
		for i := range o.Failed {
			if f := &o.Failed[i]; f.Lock {
				h.grant.recordRefusal(f.Version)
			}
		}
	}
}
