package executor

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// request is an op that a goroutine of this node waits for, or one that calls done.
type request struct {
	worker.Op
	e     *Executor
	done  func(command.Result, error) // of ApplyAsync
	ended chan struct{}               // cap 1
	stage atomic.Uint32
	group *GroupRead // of ConfirmReads

	confirmOnly bool // a read that ends once the leadership is confirmed, without the worker
	follower    bool // a read of a group that another node leads
	joint       bool // a read of all groups that this node leads

	// The following is valid once the leadership is confirmed.

	replica replicaState
	index   uint64         // of a follower: the engine must have applied it
	clock   command.Millis // of a follower: the partition clock
}

// The stages of a request: it is answered, or abandoned by the goroutine that waits for it, whichever comes first.
const (
	pending uint32 = iota
	answered
	abandoned
)

func newRequest() any {
	r := &request{ended: make(chan struct{}, 1)}
	r.Op.Done = func(*worker.Op) { r.end() }
	return r
}

// end is called by the worker, or by reads for what needs no worker. It closes the view of an abandoned request.
func (r *request) end() {
	r.e.loop.release(&r.Op)
	switch {
	case r.group != nil:
		r.endGroup()
	case r.done != nil:
		done, res, err := r.done, r.Op.Result, r.Op.Err
		res.Waited = r.Op.Waited
		r.e.release(r) // the worker does not use the op any more
		done(res, err)
	case r.stage.CompareAndSwap(pending, answered):
		r.ended <- struct{}{}
	case r.Op.View != nil:
		r.Op.View.Close()
	}
}

func (e *Executor) newRequest(p ring.PartitionID, kind worker.Kind) *request {
	e.load.count(p)
	r, _ := e.requests.Get().(*request)
	r.Op.Group, r.Op.Kind, r.e = p, kind, e
	return r
}

func (e *Executor) release(r *request) {
	r.Op = worker.Op{Done: r.Op.Done}
	r.done, r.confirmOnly, r.follower, r.joint = nil, false, false, false
	r.replica, r.index, r.clock = replicaState{}, 0, 0
	r.stage.Store(pending)
	e.requests.Put(r)
}

// run executes a request, waits, and releases it. After a success it calls take, the only place where the caller may touch r again.
func (e *Executor) run(ctx context.Context, r *request, take func()) error {
	if err := e.begin(ctx, r); err != nil {
		e.release(r)
		return err
	}
	return e.await(ctx, r, take)
}

// await is run for a request that has begun.
func (e *Executor) await(ctx context.Context, r *request, take func()) error {
	select {
	case <-r.ended:
	case <-ctx.Done():
		if r.stage.CompareAndSwap(pending, abandoned) {
			return context.Cause(ctx) // it is still in use, so it is not reused
		}
		<-r.ended
	}
	if r.Op.Waited {
		traffic.Of(ctx).Waited(traffic.Lock)
	}
	err := r.Op.Err
	if err == nil {
		take()
	}
	e.release(r)
	return err
}

func (e *Executor) begin(ctx context.Context, r *request) error {
	switch {
	case !e.started.Load():
		return router.ErrNotMember
	case ctx.Err() != nil:
		return replica.ErrDropped // nobody waits for it
	}
	if end, ok := ctx.Deadline(); ok {
		r.Op.Deadline = e.lockDeadline(time.Until(end))
	}
	if r.Op.Kind == worker.Read && r.Op.Term == 0 && r.Op.Reserve == nil {
		return e.reads.begin(r)
	}
	return e.loop.submit(&r.Op)
}

// lockDeadline is until when, on the worker's clock, an op may wait for key locks if its client waits for so long.
func (e *Executor) lockDeadline(wait time.Duration) time.Duration { return e.loop.now() + wait*7/8 }

// Apply has the group p, which this node must lead, apply a command. The worker changes cmd in place, and may do so after an error.
func (e *Executor) Apply(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	return e.apply(ctx, p, cmd, nil)
}

func (e *Executor) apply(ctx context.Context, p ring.PartitionID, cmd []byte, acquire *worker.PendingAcquire) (res command.Result, err error) {
	e.samples.write(p, cmd)
	r := e.newRequest(p, worker.Write)
	r.Op.Data, r.Op.Acquire = cmd, acquire
	err = e.run(ctx, r, func() { res = r.Op.Result })
	return res, err
}

// ApplyAcquire has the group p apply the acquisition of a client lock, and waits until the lock is granted or refused.
func (e *Executor) ApplyAcquire(ctx context.Context, p ring.PartitionID, cmd []byte, waiter command.WaiterID) (command.Result, error) {
	acquire := &worker.PendingAcquire{Waiter: waiter}
	res, err := e.apply(ctx, p, cmd, acquire)
	if err != nil && ctx.Err() != nil {
		acquire.Canceled.Store(true)
		e.Do(func(w *worker.Worker) { w.CancelAcquire(p, acquire) })
	}
	return res, err
}

// ApplyAsync is Apply without waiting. done is called on the worker's goroutine; after an error it is not. If wait is not 0, the
// command waits for key locks as one whose client waits for so long.
func (e *Executor) ApplyAsync(p ring.PartitionID, cmd []byte, wait time.Duration, done func(command.Result, error)) error {
	if !e.started.Load() {
		return router.ErrNotMember
	}
	e.samples.write(p, cmd)
	r := e.newRequest(p, worker.Write)
	r.Op.Data, r.done = cmd, done
	if wait > 0 {
		r.Op.Deadline = e.lockDeadline(wait)
	}
	err := e.loop.submit(&r.Op)
	if err != nil {
		e.release(r)
	}
	return err
}
