package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// This file has a node's part of client locks, like cluster/requests/keys/locks.go. Package storage calls them leases.

// lockAcquire is an acquire that a node handles for a client. It ends with the node's process.
type lockAcquire struct {
	s           *txnService
	l           *lock
	ttl         time.Duration
	wait        time.Duration
	deadline    time.Duration
	id          command.WaiterID
	mayBeQueued bool // an attempt may have reached the group
	finished    bool
	request     *request       // current attempt
	record      *acquireRecord // of the checker
	done        func(*command.LeaseReply, error)
}

var (
	errRefused    = errors.New("refused without effect")
	errClientLeft = errors.New("the client has disconnected")
)

// maxAttemptTime is the maximum time to wait for the answer to one attempt. Most attempts wait less, so that there are more of
// them.
const maxAttemptTime = 4 * time.Second

// Time limits of lock commands, including repeated attempts.
const (
	cancelTimeout  = 2 * time.Second // for a cancel
	commandTimeout = 2 * time.Second // for a renewal or release
)

// acquire requests a lock for a client. It calls end once, with errDisconnected if the process ends.
func (s *txnService) acquire(l *lock, ttl, wait time.Duration, end func(*command.LeaseReply, error)) *lockAcquire {
	w := &lockAcquire{s: s, l: l, ttl: ttl, wait: wait, deadline: s.n.w.now + wait, done: end}
	if s.dead() || s.incarnation == 0 {
		w.finish(nil, errRefused)
		return w
	}
	s.acquires = append(s.acquires, w)
	w.start()
	return w
}

// start sends the acquire under a new waiter ID.
func (w *lockAcquire) start() {
	w.s.acquireCount++
	w.id = command.WaiterID{Node: w.s.n.id, Incarnation: w.s.incarnation, Number: w.s.acquireCount}
	w.mayBeQueued = false
	w.record = w.s.n.w.locks.begin(w)
	w.send()
}

func (w *lockAcquire) finish(r *command.LeaseReply, err error) {
	if !w.finished {
		w.finished = true
		w.record.recordResult(r, err)
		w.done(r, err)
	}
}

// send starts an attempt with a random timeout.
func (w *lockAcquire) send() {
	world := w.s.n.w
	d := world.randomDuration(maxAttemptTime/20, maxAttemptTime/5)
	if world.chance(0.3) {
		d = world.randomDuration(maxAttemptTime/5, maxAttemptTime)
	}
	w.request = &request{
		kind: lockCommand, group: w.l.group, lock: w.l, acquire: w.record, encode: w.command, mayWait: w.wait > 0,
		deadline: world.now + d, attemptTimeout: d,
	}
	w.request.done = func(rep reply) { w.s.run(func() { w.handleReply(rep) }) }
	world.send(w.s.n, w.request)
}

// command returns the command for the current attempt.
func (w *lockAcquire) command() []byte {
	return command.Append(nil, &command.Command{Kind: command.KindAcquireLease, Lease: &command.Lease{
		Name: []byte(w.l.name), Waiter: w.id, Retried: w.mayBeQueued || w.request.mayHaveEffect, Owner: w.id.String(),
		TTL: millis(w.ttl), Wait: millis(max(0, w.deadline-w.s.n.w.now)),
	}})
}

func millis(d time.Duration) command.Millis { return command.Millis(d.Milliseconds()) }

func (w *lockAcquire) handleReply(rep reply) {
	w.mayBeQueued = w.mayBeQueued || w.request.mayHaveEffect
	switch {
	case w.finished:
	case rep.outcome == answered && rep.result.Lease == nil:
		w.s.n.w.violate("unexpected status %v of a lock command", rep.result.Status)
	case rep.outcome == answered && rep.result.Lease.Kind == command.LeaseEnded:
		w.record.canceled()
		w.start() // canceled as abandoned: queue again, at the end
	case rep.outcome == answered:
		if change := w.s.n.w.cfg.Bugs.Token; change != nil {
			rep.result.Lease.FencingToken = change(rep.result.Lease.FencingToken)
		}
		w.finish(rep.result.Lease, nil)
	case rep.refused:
		w.cancel()
		w.finish(nil, errRefused)
	case !w.s.n.w.cfg.Bugs.NoAcquireRetry:
		w.record.replyLost = true
		w.send()
	}
}

// clientLeaves is called when the client disconnects.
func (w *lockAcquire) clientLeaves() {
	if !w.finished && !w.s.dead() {
		w.s.n.w.stats.Disconnects++
		w.request.finished = true
		w.request.cancelWait(w.s.n)
		w.cancel()
		w.finish(nil, errClientLeft)
	}
}

// cancel removes the acquire from the queue, or releases the lock, if the group may know it.
func (w *lockAcquire) cancel() {
	if w.mayBeQueued || w.request.mayHaveEffect || w.request.pending != nil {
		w.s.sendLockCommand(w.l, command.KindCancelLease, command.Lease{Waiter: w.id}, cancelTimeout, func(*command.LeaseReply, bool) {})
	}
}

// sendLockCommand sends a renewal, release or cancel, which may be repeated. It passes nil to then if there was no reply. repeated
// means that an earlier attempt may have taken effect.
func (s *txnService) sendLockCommand(
	l *lock, k command.Kind, c command.Lease, limit time.Duration, then func(r *command.LeaseReply, repeated bool),
) {
	c.Name = []byte(l.name)
	ask := &request{
		kind: lockCommand, group: l.group, lock: l, data: command.Append(nil, &command.Command{Kind: k, Lease: &c}),
		deadline: s.n.w.now + limit, attemptTimeout: txnAttemptTime,
	}
	ask.done = func(rep reply) { s.run(func() { then(rep.result.Lease, ask.mayHaveEffect) }) }
	s.n.w.send(s.n, ask)
}

// pendingAcquire returns the worker's handle for an acquire that may have to wait, else nil.
func (r *request) pendingAcquire() *worker.PendingAcquire {
	if r.acquire == nil || !r.mayWait && !r.mayHaveEffect {
		return nil
	}
	return &worker.PendingAcquire{Waiter: r.acquire.id}
}

// cancelWait tells the target node, with a delay, that the client no longer waits for the current attempt.
func (r *request) cancelWait(from *node) {
	to, op, pid := r.target, r.pending, r.targetPID
	if op == nil {
		return
	}
	if d, ok := r.w.net.transmit(from, to); ok {
		r.w.after(d, func() { to.clientLeft(r, op, pid) })
	}
}

// clientLeft is called when a client's request ends at the node that handles it.
func (n *node) clientLeft(r *request, acquire *worker.PendingAcquire, pid int) {
	if n.pid == pid {
		n.enqueue(func(wk *worker.Worker) {
			acquire.Canceled.Store(true)
			wk.CancelAcquire(r.group, acquire)
		})
	}
}

// disconnect handles the end of the process that the client is connected to. The target node of the attempt may learn it late.
func (w *lockAcquire) disconnect() {
	if w.finished {
		return
	}
	world := w.s.n.w
	w.request.finished = true
	if r := w.request; r.pending != nil && world.chance(0.7) {
		at, op, pid := r.target, r.pending, r.targetPID
		world.after(world.randomDuration(20*time.Millisecond, 400*time.Millisecond), func() { at.clientLeft(r, op, pid) })
	}
	world.after(world.randomDuration(0, 50*time.Millisecond), func() { w.finish(nil, errDisconnected) })
}

// sendLockAttempt sends a lock command to a node, sometimes very late. The target node waits no longer than the sender.
func (r *request) sendLockAttempt(to *node, serial int) {
	w := r.w
	if r.encode != nil {
		r.data = r.encode()
	}
	r.pending, r.target, r.targetPID = r.pendingAcquire(), to, to.pid
	d, ok := w.net.transmit(r.gateway, to)
	if !ok {
		return
	}
	if w.net.lateCopies > 0 && w.chance(w.net.lateCopies) {
		w.stats.LateCopies++
		d += w.randomDuration(0, maxCopyDelay)
	}
	data, acquire := r.data, r.pending
	w.after(d, func() {
		if w.clientsStopped && r.finished {
			return
		}
		pid := to.pid
		to.enqueue(func(wk *worker.Worker) { to.serveLockCommand(wk, r, serial, data, acquire) })
		if acquire != nil {
			w.after(r.attemptTimeout, func() { to.clientLeft(r, acquire, pid) })
		}
	})
}

func (n *node) serveLockCommand(wk *worker.Worker, r *request, serial int, data []byte, acquire *worker.PendingAcquire) {
	if change := n.w.cfg.Bugs.Command; change != nil {
		data = change(n.w.rng, data)
	}
	r.lock.lastCommand = n.w.now
	op := &worker.Op{
		Group: r.group, Kind: worker.Write, Data: slices.Clone(data), Acquire: acquire,
		Deadline: n.w.now + max(0, r.deadline-n.w.now)*7/8,
	}
	if r.acquire != nil && n.hasRoomFor(r, op) {
		r.acquire.reachedLeader(n)
	}
	n.submit(wk, r, serial, op)
}

// dropWaiters injects a bug: a new leader cancels all acquires in the queue.
func (n *node) dropWaiters(p ring.PartitionID) {
	n.enqueue(func(wk *worker.Worker) {
		v := n.engine.View()
		defer v.Close()
		part, err := storage.OpenPartition(v, p)
		if err != nil {
			return
		}
		for _, x := range part.Leases().Waiters() {
			c := command.Command{Kind: command.KindCancelLease, Lease: &command.Lease{Name: []byte(x.Name), Waiter: x.ID}}
			wk.Submit(&worker.Op{Group: p, Kind: worker.Write, Data: command.Append(nil, &c), Done: func(*worker.Op) {}})
		}
	})
}
