package sim

import (
	"cmp"
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// requestKind is the kind of a request.
type requestKind uint8

const (
	writeKey    requestKind = iota + 1
	readKey                 // linearizable
	readMembers             // replicas of a group
	txnCommand              // a command of the commit protocol, which may be repeated
	readKeySet              // several keys of a group, from one view
	readRecord              // a group's record of a transaction or an idempotency key
	lockCommand             // a command about a lock, which may be repeated
)

// outcome is what a client knows about a request in the end.
type outcome uint8

const (
	answered outcome = iota + 1
	noEffect         // the request had no effect and never will
	unknown
)

// reply is the result of a request.
type reply struct {
	outcome outcome
	result  command.Result // of writeKey, txnCommand and lockCommand
	found   bool           // of readKey
	item    storage.Item   // of readKey, if found
	refused bool           // of lockCommand: nothing was done, and the request must not be repeated
	members worker.Members // of readMembers
	keys    command.ReadSet
	record  any // of readRecord
}

// request is sent by a gateway node to the leader of a group. Like package router, it makes further attempts as long as that is
// safe.
type request struct {
	w              *world
	gateway        *node
	gatewayPID     int // process of the gateway
	sent           time.Duration
	kind           requestKind
	group          ring.PartitionID
	key            []byte                         // of readKey and writeKey
	data           []byte                         // encoded command of writeKey, txnCommand and lockCommand
	keys           [][]byte                       // of readKeySet
	ignoreLocks    bool                           // see Bugs.IgnoreLocks
	read           func(engine.View) (any, error) // of readRecord
	lock           *lock                          // of lockCommand
	acquire        *acquireRecord                 // of lockCommand, if it is an acquire
	encode         func() []byte                  // returns data for each attempt; nil if data does not change
	mayWait        bool                           // the acquire may wait in the lock's queue
	deadline       time.Duration                  // default: requestTimeout from now
	attemptTimeout time.Duration                  // default: defaultAttemptTimeout
	done           func(reply)
	refusedLate    func() // of writeKey, optional: after done was told "unknown", the leader has said that the write has no effect
	oneAttempt     bool

	attempt       int // number of attempts
	serial        int // of the current attempt; replies to others are ignored
	overdue       int // of writeKey: the serial of the attempt that has timed out
	finished      bool
	inFlight      bool // the current attempt was sent, and has no reply yet
	mayHaveEffect bool // an earlier attempt may have taken effect

	// The current attempt of an acquire: the worker's handle, and the target node with its process.
	pending   *worker.PendingAcquire
	target    *node
	targetPID int
}

const (
	defaultAttemptTimeout = 150 * time.Millisecond
	requestTimeout        = 1500 * time.Millisecond
)

// send starts a request at a gateway.
func (w *world) send(gateway *node, r *request) {
	r.w, r.gateway, r.gatewayPID, r.sent = w, gateway, gateway.pid, w.now
	r.deadline = cmp.Or(r.deadline, w.now+requestTimeout)
	r.attemptTimeout = cmp.Or(r.attemptTimeout, defaultAttemptTimeout)
	if r.kind != readKey && r.kind != readKeySet || !gateway.readAsFollower(r) {
		r.startAttempt()
	}
}

func (r *request) finish(rep reply) {
	if !r.finished {
		r.finished = true
		r.done(rep)
	}
}

// err returns the error for a request that has ended with rep, or was given up.
func (r *request) err(rep reply) error {
	switch {
	case rep.outcome == answered:
		return nil
	case r.mayHaveEffect, r.inFlight:
		return errUnknown
	}
	return errNoEffect
}

func (r *request) gatewayDied() bool { return r.gateway.worker == nil || r.gateway.pid != r.gatewayPID }

func (r *request) startAttempt() {
	switch {
	case r.finished:
		return
	case r.repeatable() && r.mayHaveEffect && (r.w.now > r.deadline || r.gatewayDied()):
		r.finish(reply{outcome: unknown})
		return
	case r.w.now > r.deadline, r.gatewayDied() && r.kind != writeKey:
		r.finish(reply{outcome: noEffect})
		return
	case r.gatewayDied():
		r.finish(reply{outcome: unknown})
		return
	}
	to := r.w.nodeByID(r.chooseTarget())
	r.attempt++
	r.serial++
	if to == nil || to.worker == nil {
		r.retry(0)
		return
	}
	serial := r.serial
	r.inFlight = true
	r.w.after(r.attemptTimeout, func() { r.attemptTimedOut(serial) })
	r.sendAttempt(to, serial)
}

// repeatable reports whether the request may be repeated after an attempt of unknown outcome.
func (r *request) repeatable() bool { return r.kind == txnCommand || r.kind == lockCommand }

func (r *request) sendAttempt(to *node, serial int) {
	if r.kind == lockCommand {
		r.sendLockAttempt(to, serial)
		return
	}
	if d, ok := r.w.net.transmit(r.gateway, to); ok {
		switch r.kind {
		case writeKey, txnCommand:
			r.w.after(d, func() { to.enqueue(func(wk *worker.Worker) { to.submit(wk, r, serial, to.op(r)) }) })
		default:
			r.w.after(d, func() { to.runConcurrently(0, func() { to.startRead(r, serial) }) })
		}
	}
	if r.kind == txnCommand {
		r.sendLateCopy(to, serial)
	}
}

// chooseTarget returns the known leader, or else the replicas in turn.
func (r *request) chooseTarget() ring.NodeID {
	if id := r.gateway.leaders[r.group]; id != 0 {
		return id
	}
	s := r.gateway.worker.State()
	switch {
	case s == nil && r.group == ring.MetaPartition:
		return r.w.nodes[r.attempt%len(r.w.nodes)].id // any member knows the leader
	case s == nil:
		return 0
	}
	t := s.Target(r.group)
	if r.group == ring.MetaPartition {
		t = s.MetaTarget()
	}
	if len(t.Voters) == 0 {
		return 0
	}
	return t.Voters[r.attempt%len(t.Voters)].Node()
}

// retry starts another attempt after a short delay. leader is a hint, 0 if there is none.
func (r *request) retry(leader ring.NodeID) {
	if !r.gatewayDied() {
		r.gateway.leaders[r.group] = leader
	}
	if r.oneAttempt {
		r.finish(reply{outcome: unknown}) // err tells more
		return
	}
	r.w.after(r.w.randomDuration(2*time.Millisecond, 100*time.Millisecond), r.startAttempt)
}

// attemptTimedOut ends an attempt without a reply. A later reply to it is ignored, as in a real node: the leader relies on that
// when it takes back a lock whose grant nobody received.
func (r *request) attemptTimedOut(serial int) {
	if r.finished || r.serial != serial {
		return
	}
	r.serial++
	switch {
	case r.kind == writeKey:
		r.overdue = serial
		r.finish(reply{outcome: unknown})
	case r.repeatable():
		r.mayHaveEffect = true
		r.cancelWait(r.gateway)
		r.retry(0)
	default:
		r.retry(0)
	}
}

// noteLateResult takes a leader at its word also if no client waits any more. A deposed leader answers long after attempts time out.
func (r *request) noteLateResult(serial int, err error) {
	var elsewhere *replica.NotLeaderError
	if serial == r.overdue && r.refusedLate != nil && (errors.Is(err, replica.ErrDropped) || errors.As(err, &elsewhere)) {
		r.refusedLate()
	}
}

// receiveReply handles a reply at the gateway.
func (r *request) receiveReply(from ring.NodeID, serial int, err error, rep reply) {
	if r.gatewayDied() || r.finished || r.serial != serial {
		return
	}
	r.serial++ // cancels the attempt's timeout
	r.inFlight = false
	var elsewhere *replica.NotLeaderError
	r.mayHaveEffect = r.mayHaveEffect || r.mayWait && err != nil // it may have been queued before the error
	switch {
	case err == nil:
		r.gateway.leaders[r.group] = from
		if r.kind == writeKey && r.group != ring.MetaPartition {
			r.w.suspender.recordWrite(r.key, &rep.result)
		}
		r.finish(rep)
	case errors.As(err, &elsewhere):
		better := elsewhere.Leader.Node()
		if better == from {
			better = 0
		}
		r.retry(better)
	case errors.Is(err, replica.ErrDropped):
		r.retry(r.gateway.leaders[r.group])
	case errors.Is(err, worker.ErrRestoring):
		r.finish(reply{outcome: noEffect})
	case errors.Is(err, worker.ErrSuspended):
		r.w.stats.Suspensions.RefusedRequests++
		r.w.suspender.checkRefusal(r.sent)
		r.finish(reply{outcome: noEffect, refused: true})
	case errors.Is(err, worker.ErrLocked):
		r.finish(reply{outcome: noEffect, refused: true})
	case errors.Is(err, replica.ErrOutcomeUnknown) && r.kind == writeKey:
		r.finish(reply{outcome: unknown})
	case errors.Is(err, replica.ErrOutcomeUnknown):
		r.mayHaveEffect = true
		r.retry(0)
	default:
		r.w.violate("undocumented error of a request: %w", err)
	}
}

// sendLateCopy sometimes delivers a command again, after its transaction may have been forgotten.
func (r *request) sendLateCopy(to *node, serial int) {
	w := r.w
	if w.net.lateCopies == 0 || !w.chance(w.net.lateCopies) {
		return
	}
	r.mayHaveEffect = true
	w.after(w.randomDuration(0, maxCopyDelay), func() {
		if !w.clientsStopped && to.worker != nil {
			w.stats.LateCopies++
			to.enqueue(func(wk *worker.Worker) { to.submit(wk, r, serial, to.op(r)) })
		}
	})
}
