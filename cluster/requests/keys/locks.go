package keys

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/lease"
)

// Lock is a client lock that is held. The state machine calls it a lease.
type Lock struct {
	Name    []byte
	Owner   string
	Token   command.Version // the fencing token: larger than every earlier one of the name
	TTL     time.Duration   // granted or renewed: until it ends unless it is renewed; read: what is left of it
	Waiters int             // read: how many clients wait for it
}

// LockRequest asks for a lock.
type LockRequest struct {
	Name  []byte
	Owner string        // 1 to command.MaxOwnerBytes bytes
	TTL   time.Duration // in whole milliseconds
	Wait  time.Duration // in whole milliseconds; 0: not at all
	// Key is the idempotency key, nil for none.
	Key *command.IdempotencyKey
}

const (
	// maxWaitingAcquires is how many acquisitions may wait at this node for locks of the groups that it leads. Each takes one
	// of the transport's handlers, or a client's connection.
	maxWaitingAcquires = 2048
	// acquireAttempt is how long one attempt waits for an answer: the leader may have been replaced without notice.
	acquireAttempt = 4 * time.Second
	// cancelTimeout bounds the cancellation of an acquisition whose client has gone.
	cancelTimeout = 2 * time.Second
)

// Locks serves client locks.
type Locks struct {
	cfg         Config
	incarnation func(ctx context.Context) (uint64, error)
	lock        router.Method[[]byte, command.Result]
	readLock    router.Method[[]byte, lease.Lease]

	lastNumber atomic.Uint64 // of an acquisition through this node
	waiting    atomic.Int64  // acquisitions that wait here, or may have to
}

// NewLocks returns the Locks of a node. incarnation waits for the number of the node's start.
func NewLocks(cfg Config, incarnation func(ctx context.Context) (uint64, error)) *Locks {
	l := &Locks{cfg: cfg, incarnation: incarnation}
	l.lock = router.RegisterCommand(cfg.Router, router.NumberLease, l.applyLocal)
	l.readLock = router.Register(cfg.Router, router.NumberReadLease,
		router.EncodeBytes, decodeName, encodeLease, decodeLease, cfg.Executor.ReadLock)
	return l
}

// acquisition is the acquisition of a lock for a client. All attempts have one ID, so they take one place in the lock's queue.
type acquisition struct {
	*Locks
	req  *LockRequest
	p    ring.PartitionID
	id   command.WaiterID
	sent bool   // a group may know of it
	runs uint64 // how often begin was called
	end  time.Time
}

// Acquire takes a lock, or waits for it.
func (l *Locks) Acquire(ctx context.Context, r LockRequest) (Lock, error) {
	p, err := l.cfg.Router.Partition(r.Name)
	if err != nil {
		return Lock{}, err
	}
	a := &acquisition{Locks: l, req: &r, p: p}
	for err = a.begin(ctx); err == nil; {
		reply, failed := a.try(ctx)
		switch {
		case failed == nil && reply.Kind == command.LeaseEnded:
			err = a.begin(ctx) // the group has removed it, because no attempt arrived in time: it starts at the end of the queue
		case failed == nil:
			return a.outcome(reply)
		case ctx.Err() != nil || !errors.Is(failed, errAttemptTimeout):
			return Lock{}, a.cancel(ctx, failed)
		}
	}
	return Lock{}, err
}

// begin gives the acquisition a new ID: of its own, or that of all requests with its idempotency key.
func (a *acquisition) begin(ctx context.Context) error {
	incarnation, err := a.incarnation(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", router.ErrUnavailable, err)
	}
	if a.sent, a.runs = false, a.runs+1; a.runs == 1 {
		a.end = time.Now().Add(a.req.Wait)
	}
	if a.req.Key != nil {
		a.id = command.SharedWaiter(a.req.Key, a.runs)
	} else {
		a.id = command.WaiterID{Node: a.cfg.Router.Self(), Incarnation: uint32(incarnation), Number: a.lastNumber.Add(1)}
	}
	return nil
}

var errAttemptTimeout = errors.New("no answer yet")

// try sends the acquisition to the group's leader and waits for the answer. Error: errAttemptTimeout after acquireAttempt.
func (a *acquisition) try(ctx context.Context) (reply *command.LeaseReply, err error) {
	part, cancel := context.WithTimeout(ctx, acquireAttempt)
	defer cancel()
	err = a.cfg.Router.Route(part, a.p, router.Options{Repeatable: true, Patient: true}, func(ctx context.Context, to ring.NodeID) error {
		if !a.sent && traffic.IsAbandoned(ctx) {
			return traffic.ErrAbandoned
		}
		reply, err = replyOf(router.CallNode(ctx, a.cfg.Router, to, &a.lock, a.p, a.command()))
		a.sent = a.sent || err != nil && a.mayBeKnown(err)
		return err
	})
	if err != nil && part.Err() != nil && ctx.Err() == nil {
		return nil, errAttemptTimeout
	}
	return reply, err
}

// mayBeKnown reports whether a group may know of the acquisition after an attempt that ended with err. A leader that loses its
// leadership answers waiting acquisitions with an error that otherwise means that nothing was done.
func (a *acquisition) mayBeKnown(err error) bool {
	if a.req.Wait > 0 {
		return !errors.Is(err, router.ErrNotMember) && !transport.Unsent(err)
	}
	return !router.NotApplied(err)
}

func (a *acquisition) command() []byte {
	return command.Append(nil, &command.Command{Kind: command.KindAcquireLease, Lease: &command.Lease{
		Name: a.req.Name, Waiter: a.id, Retried: a.sent, Owner: a.req.Owner,
		TTL: command.Millis(a.req.TTL.Milliseconds()), Wait: command.Millis(max(0, time.Until(a.end).Milliseconds())),
	}})
}

func (a *acquisition) outcome(r *command.LeaseReply) (Lock, error) {
	switch r.Kind {
	case command.LeaseGranted:
		return newLock(a.req.Name, r), nil
	case command.LeaseHeld:
		return Lock{}, &LockHeldError{Owner: r.Owner, TTL: millis(r.TTL)}
	case command.LeaseQueueFull:
		return Lock{}, fmt.Errorf("%w: too many wait for locks", router.ErrOverloaded)
	}
	return Lock{}, errUnexpectedReply(r)
}

// cancel removes an acquisition that has failed from the group, since its client would not hear that the lock was granted.
func (a *acquisition) cancel(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, worker.ErrSuperseded):
		return err
	case !a.sent:
		return router.WriteError(err)
	case a.req.Key != nil: // another request with the key may hold the lock; if none asks, the leader cancels the waiter
		return router.UnknownOutcome(err)
	}
	ctx, cancel := context.WithTimeout(traffic.WithConn(context.WithoutCancel(ctx), nil), cancelTimeout)
	defer cancel()
	if _, _, failed := a.apply(ctx, command.KindCancelLease, &command.Lease{Name: a.req.Name, Waiter: a.id}); failed != nil {
		return router.UnknownOutcome(err)
	}
	if err = router.WriteError(err); errors.Is(err, router.ErrUnknownOutcome) {
		return fmt.Errorf("%w: %v", router.ErrUnavailable, err) // %v: the outcome is known now
	}
	return err
}

func newLock(name []byte, r *command.LeaseReply) Lock {
	return Lock{Name: name, Owner: r.Owner, Token: r.FencingToken, TTL: millis(r.TTL)}
}

func millis(m command.Millis) time.Duration { return time.Duration(m) * time.Millisecond }

func errUnexpectedReply(r *command.LeaseReply) error {
	return fmt.Errorf("unexpected reply about a lock: kind %d", r.Kind)
}

// Renew restarts a lock's TTL.
func (l *Locks) Renew(ctx context.Context, name []byte, token command.Version, ttl time.Duration) (Lock, error) {
	r, _, err := l.apply(ctx, command.KindRenewLease, &command.Lease{Name: name, FencingToken: token, TTL: command.Millis(ttl.Milliseconds())})
	switch {
	case err != nil:
		return Lock{}, err
	case r.Kind == command.LeaseLost:
		return Lock{}, ErrLockLost
	case r.Kind != command.LeaseGranted:
		return Lock{}, errUnexpectedReply(r)
	}
	return newLock(name, r), nil
}

// Release releases a lock.
func (l *Locks) Release(ctx context.Context, name []byte, token command.Version) error {
	r, repeated, err := l.apply(ctx, command.KindReleaseLease, &command.Lease{Name: name, FencingToken: token})
	switch {
	case err != nil:
		return err
	case r.Kind == command.LeaseLost && repeated:
		return fmt.Errorf("%w: this request released the lock, or it was already released or expired", router.ErrUnknownOutcome)
	case r.Kind == command.LeaseLost:
		return ErrLockLost
	case r.Kind != command.LeaseReleased:
		return errUnexpectedReply(r)
	}
	return nil
}

// apply has the lock's group apply a command that may be repeated, by router.Repeat.
func (l *Locks) apply(ctx context.Context, kind command.Kind, c *command.Lease) (r *command.LeaseReply, repeated bool, err error) {
	p, err := l.cfg.Router.Partition(c.Name)
	if err != nil {
		return nil, false, err
	}
	res, repeated, err := router.Repeat(ctx, l.cfg.Router, &l.lock, p, command.Append(nil, &command.Command{Kind: kind, Lease: c}))
	r, err = replyOf(res, err)
	return r, repeated, err
}

// replyOf returns the reply in the result of a command about a lock.
func replyOf(res command.Result, err error) (*command.LeaseReply, error) {
	if err == nil && res.Lease == nil {
		err = fmt.Errorf("%w: command about a lock: %s", router.ErrUnknownOutcome, res.Status)
	}
	return res.Lease, err
}

// applyLocal has a group that this node leads apply a command. An acquisition is answered when its wait is over.
func (l *Locks) applyLocal(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	c, err := command.Decode(cmd)
	if err != nil || c.Kind < command.KindAcquireLease || c.Kind > command.KindReleaseLease {
		return command.Result{}, router.ErrMalformed
	}
	if err := l.cfg.Admit(p, cmd); err != nil {
		return command.Result{}, err
	}
	// The leader must know of every acquisition whose waiter another request may have abandoned. Otherwise it would cancel a lock
	// that this request reports.
	if c.Kind != command.KindAcquireLease || c.Lease.Wait == 0 && !c.Lease.Retried && !c.Lease.Waiter.Shared() {
		return l.cfg.Executor.Apply(ctx, p, cmd)
	}
	defer l.waiting.Add(-1)
	if l.waiting.Add(1) > maxWaitingAcquires {
		return command.Result{}, router.ErrOverloaded
	}
	return l.cfg.Executor.ApplyAcquire(ctx, p, cmd, c.Lease.Waiter)
}

// Read returns who holds a lock.
func (l *Locks) Read(ctx context.Context, name []byte) (Lock, error) {
	p, err := l.cfg.Router.Partition(name)
	if err != nil {
		return Lock{}, err
	}
	held, err := read(ctx, l.cfg.Router, &l.readLock, p, name)
	return Lock{Name: name, Owner: held.Owner, Token: held.FencingToken, TTL: millis(held.TTL), Waiters: held.Waiters}, err
}
