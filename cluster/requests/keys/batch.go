package keys

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// A batch makes the first attempt of all its operations together, on one goroutine:
//
//	writes to partitions that this node leads     one hand-over to the worker
//	gets of partitions that it leads or follows   one confirmation, then one view of the engine (batchlocal.go)
//	all others, and gets that a follower fails    one message to each leader (batchpeer.go)
//
// An operation leaves the batch if that attempt certainly had no effect and another may succeed: its leader is unknown or has
// changed, or its get meets a lock. It goes on as a single request on a goroutine of its own. A write whose attempt may have had an
// effect never leaves.

// Batch is a number of independent requests for single keys.
type Batch struct {
	Ops []BatchOp
	// ValueBytes limits the value of one get, and TotalBytes those of all. Gets beyond that end with ErrBatchFull.
	ValueBytes, TotalBytes int64
	// Prompt ends operations with ErrDeferred that would leave the batch, wait for a lock for longer than a tick, or exceed a limit.
	Prompt bool
	// Unconfirmed reads the partitions that this node believes to lead without ReadIndex. A deposed leader then returns old values.
	Unconfirmed bool
}

// BatchOp is a get, put or delete with its result.
type BatchOp struct {
	Get   bool
	Write // of a get only Key

	Item   Item           // of a write only Version and Partition
	Status command.Status // of a write
	Err    error          // as of Store.Get or Store.Write; an operation that has one from the start is not executed

	stage stage
	cmd   []byte // of a write that another node has forwarded
}

// stage is where an operation is.
type stage uint8

const (
	inBatch stage = iota
	alone
	finished
)

const (
	// promptWait is how long a write of a prompt batch waits for a lock. The worker rounds that up to its next tick.
	promptWait = 20 * time.Millisecond
	// aloneBytes is the memory of an operation that has left its batch, mostly its stack.
	aloneBytes = 16 << 10
)

// Batches executes batches, and the parts that other nodes forward.
type Batches struct {
	store      *Store
	unfinished atomic.Int64 // counts the forwarded batches that are parked or being answered

	mu     sync.Mutex        // guards parked
	parked map[uint64]*batch // forwarded batches with unfinished operations, by ticket
}

// NewBatches returns the Batches of the node that store belongs to.
func NewBatches(store *Store) *Batches {
	bs := &Batches{store: store, parked: make(map[uint64]*batch)}
	store.cfg.Router.Handle(router.NumberBatch, bs.serve)
	store.cfg.Router.Handle(router.NumberBatchRest, bs.serveRest)
	return bs
}

// batch is a running Batch. One goroutine at a time owns it. Others use only inbox and reserve.
type batch struct {
	Batch
	store     *Store
	forwarded bool // another node has routed the operations, and judges their errors
	lockWait  time.Duration
	inbox     *inbox       // callbacks keep only this, since they may outlast the batch and its claim on memory
	open      int          // operations that have not ended
	room      atomic.Int64 // what is left of TotalBytes

	commands []executor.Command // to be handed to the worker
	gets     []int              // to be confirmed
	messages []*message         // to be sent
	leaving  []int              // to be started alone
	ended    []int              // to be reported
}

func (bs *Batches) newBatch(req Batch) *batch {
	b := &batch{Batch: req, store: bs.store, open: len(req.Ops), ended: make([]int, 0, len(req.Ops))}
	b.inbox = &inbox{wake: make(chan struct{}, 1)}
	b.room.Store(req.TotalBytes)
	return b
}

// Run executes a batch as cluster.Node.Batch says.
func (bs *Batches) Run(ctx context.Context, req Batch, ended func(indexes []int, last bool)) {
	b := bs.newBatch(req)
	if claim := budget.Of(ctx); claim != nil {
		b.inbox.pool = claim.Pool
	}
	defer b.inbox.close()
	if deadline, ok := ctx.Deadline(); ok {
		b.lockWait = max(time.Until(deadline), time.Millisecond)
	}
	if b.Prompt && (b.lockWait == 0 || b.lockWait > promptWait) {
		b.lockWait = promptWait
	}
	b.refuseAbandoned(ctx)
	for i := range b.Ops {
		b.route(ctx, i)
	}
	for {
		b.dispatch(ctx)
		if len(b.ended) > 0 || b.open == 0 {
			ended(b.ended, b.open == 0)
			b.ended = b.ended[:0]
		}
		if b.open == 0 {
			return
		}
		if b.startAlone(ctx); len(b.ended) == 0 {
			b.await(ctx)
		}
	}
}

// refuseAbandoned fails the writes if their client has left.
func (b *batch) refuseAbandoned(ctx context.Context) {
	writes := func(op BatchOp) bool { return !op.Get }
	if !slices.ContainsFunc(b.Ops, writes) || !traffic.IsAbandoned(ctx) {
		return
	}
	for i := range b.Ops {
		if op := &b.Ops[i]; !op.Get && op.Err == nil {
			op.Err = traffic.ErrAbandoned
		}
	}
}

// route decides where an operation makes its first attempt.
func (b *batch) route(ctx context.Context, i int) {
	op, r := &b.Ops[i], b.store.cfg.Router
	if op.Err == nil {
		op.Item.Partition, op.Err = r.Partition(op.Key)
	}
	switch leader := r.Leader(op.Item.Partition); {
	case op.Err != nil:
		b.end(i, op.Err)
	case leader == 0, ctx.Err() != nil:
		b.leave(i)
	case op.Get:
		b.gets = append(b.gets, i)
	case leader == r.Self():
		b.addCommand(i, op.command())
	default:
		b.forward(i)
	}
}

// forward adds an operation to the message for its leader.
func (b *batch) forward(i int) {
	r := b.store.cfg.Router
	to := r.Leader(b.Ops[i].Item.Partition)
	if to == 0 || to == r.Self() {
		b.leave(i)
		return
	}
	for _, m := range b.messages {
		if m.to == to {
			m.ops = append(m.ops, i)
			return
		}
	}
	b.messages = append(b.messages, &message{to: to, ops: []int{i}})
}

// dispatch begins the attempts that were routed. Gets come last, since their confirmation yields the processor.
func (b *batch) dispatch(ctx context.Context) {
	b.applyCommands()
	for _, m := range b.messages {
		if ctx.Err() == nil {
			b.send(ctx, m)
			continue
		}
		for _, i := range m.ops {
			b.leave(i)
		}
	}
	b.messages = nil
	b.confirmGets(ctx)
}

// await waits for events and handles them. When ctx has ended, it takes the results that have arrived, and then gives up the other
// attempts. Operations that have left end by themselves then.
func (b *batch) await(ctx context.Context) {
	done := ctx.Done()
	if ctx.Err() != nil {
		if events := b.inbox.take(); len(events) > 0 {
			b.handle(ctx, events)
			return
		}
		if b.giveUp(ctx) {
			traffic.Of(ctx).Waited(traffic.Leader)
			return
		}
		done = nil
	}
	select {
	case <-b.inbox.wake:
	case <-done:
	}
	b.handle(ctx, b.inbox.take())
}

// giveUp ends the operations that wait for the result of their attempt. It reports whether there were any.
func (b *batch) giveUp(ctx context.Context) bool {
	b.inbox.abandoned.Store(true)
	before := b.open
	for i := range b.Ops {
		switch op := &b.Ops[i]; {
		case op.stage != inBatch:
		case b.forwarded:
			b.end(i, replica.ErrOutcomeUnknown)
		case op.Get:
			b.end(i, router.ReadError(ctx.Err()))
		default:
			b.end(i, router.UnknownOutcome(ctx.Err()))
		}
	}
	return b.open < before
}

func (b *batch) handle(ctx context.Context, events []event) {
	var confirmed []*executor.GroupRead
	request := traffic.Of(ctx)
	for i := range events {
		request.Waited(events[i].waits | waitsOf(&events[i].result))
		switch e := &events[i]; e.source {
		case fromWorker:
			if b.Ops[e.op].stage == inBatch { // otherwise it was given up
				b.written(e.op, b.store.cfg.Router.Self(), e.result, e.err)
			}
		case fromReadIndex:
			if b.Ops[e.group.Tags[0]].stage == inBatch {
				confirmed = append(confirmed, e.group)
			}
		case fromPeer:
			b.answered(ctx, e.message, e.answer, e.err)
		case fromSingle:
			b.endAlone(ctx, e.op, e.single)
		}
	}
	b.read(ctx, confirmed)
}

// written takes the result of a write's attempt at a node.
func (b *batch) written(i int, at ring.NodeID, res command.Result, err error) {
	op := &b.Ops[i]
	op.Status, op.Item.Version = res.Status, res.Version
	switch {
	case err != nil:
		b.failed(i, at, err)
	case b.forwarded:
		b.end(i, nil)
	default:
		b.end(i, refusalOf(op.Key, &res))
	}
}

// failed takes the error of an attempt at a node.
func (b *batch) failed(i int, at ring.NodeID, err error) {
	switch op := &b.Ops[i]; {
	case b.forwarded, errors.Is(err, engine.ErrNotFound) && op.Get:
		b.end(i, err)
	case errors.Is(err, engine.ErrTooLarge) && op.Get && !b.Prompt:
		b.end(i, ErrBatchFull)
	case b.store.cfg.Router.ShouldRetry(op.Item.Partition, at, router.Options{Repeatable: op.Get}, err),
		errors.Is(err, engine.ErrCorrupt), // see router.DamageRetries
		b.Prompt && errors.Is(err, worker.ErrLocked),
		op.Get && !errors.Is(err, router.ErrOverloaded):
		b.leave(i)
	default:
		b.end(i, router.WriteError(err))
	}
}

// end ends an operation.
func (b *batch) end(i int, err error) {
	b.Ops[i].Err, b.Ops[i].stage = err, finished
	b.ended = append(b.ended, i)
	b.open--
}

// leave takes an operation out of the batch. It must have had no effect.
func (b *batch) leave(i int) {
	switch {
	case b.forwarded:
		b.end(i, replica.ErrDropped)
	case b.Prompt:
		b.end(i, ErrDeferred)
	default:
		b.Ops[i].stage = alone
		b.leaving = append(b.leaving, i)
	}
}

// single is an operation that has left its batch.
type single struct {
	BatchOp
	memory budget.Context
}

// startAlone starts the operations that have left. If memory is short it waits, so no view may be open.
func (b *batch) startAlone(ctx context.Context) {
	claim := budget.Of(ctx)
	var err error
	for _, i := range b.leaving {
		if err == nil {
			err = claim.Wait(ctx, aloneBytes)
		}
		if err != nil {
			b.end(i, err)
			continue
		}
		s := &single{BatchOp: b.Ops[i], memory: budget.Context{Context: ctx}}
		if claim != nil {
			s.memory.Claim.Pool = claim.Pool
		}
		b.inbox.expect(fromSingle, 1)
		go func() { // Run waits for it
			s.run(b)
			b.inbox.post(event{source: fromSingle, op: i, single: s})
		}()
	}
	b.leaving = nil
}

// run executes the operation. It drops a value beyond the limits at once: b may be waiting for that memory, or for its client.
func (s *single) run(b *batch) {
	ctx, store := &s.memory, b.store
	if !s.Get {
		var res command.Result
		res, _, s.Err = store.Write(ctx, s.Write)
		s.Status, s.Item.Version = res.Status, res.Version
		return
	}
	ctx.Claim.Reuse(budget.Small) // one connection has many of these, so small values count too
	s.Err = ctx.Claim.Run(ctx, func() (err error) {
		s.Item, err = store.Get(ctx, s.Key, false)
		return err
	})
	if !b.reserve(int64(len(s.Item.Value))) {
		s.Item, s.Err = Item{}, ErrBatchFull
		ctx.Claim.Release()
	}
}

// reserve counts a value for the limits. It returns false, and counts nothing, if the value exceeds them.
func (b *batch) reserve(size int64) bool {
	for {
		room := b.room.Load()
		if size > min(b.ValueBytes, room) {
			return false
		}
		if b.room.CompareAndSwap(room, room-size) {
			return true
		}
	}
}

// endAlone takes the result of an operation that has left. The memory of its value passes to the batch.
func (b *batch) endAlone(ctx context.Context, i int, s *single) {
	defer s.memory.Claim.Release()
	claim := budget.Of(ctx)
	claim.Set(claim.Bytes() - aloneBytes + int64(len(s.Item.Value)))
	b.Ops[i].Item, b.Ops[i].Status = s.Item, s.Status
	b.end(i, s.Err)
}
