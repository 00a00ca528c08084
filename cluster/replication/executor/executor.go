// Package executor executes requests on the replicas of this node.
//
// One goroutine owns the worker and gives it everything that has arrived in one turn: raft messages of other nodes, requests, and
// functions that other parts of the node want to run on it. Reads of a group that this node leads need no turn of the worker:
// ReadIndex confirms the leadership, and the caller's goroutine reads the engine, unless a transaction holds a key exclusively.
//
//	queue                                             limit                                                     beyond it
//	requests, and reads that wait for ReadIndex       16,384 each                                               ErrOverloaded
//	commands of writes that are not answered yet      QueueBytes, an eighth more for small ones; always let
//	                                                  in: under 1 KiB, as they end transactions and free space  ErrOverloaded
//	raft messages                                     65,536, with QueueBytes of entries                        dropped; raft repeats them
//
// A request waits for key locks for at most 7/8 of its remaining time, so that its client still hears that it had no effect.
package executor

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Config is what an Executor is made of. Fields without a default are required.
type Config struct {
	Tick      time.Duration // of the raft groups
	StartTime time.Time     // of the node; Now counts from it
	Router    *router.Router

	QueueBytes int // see the package comment; default 64 MiB
}

// Engine is the storage of the worker's replicas.
type Engine interface{ View() engine.View }

// Executor executes requests on the replicas of one node. It is safe for concurrent use.
type Executor struct {
	engine  Engine
	loop    *loop
	reads   *reads
	load    load
	samples sampler

	separateReaders chan struct{} // see maxSeparateReaders

	started  atomic.Bool
	requests sync.Pool // of *request
}

// New returns an Executor that refuses requests with ErrNotMember until Start.
func New(c Config) *Executor {
	e := &Executor{loop: newLoop(c.Tick, c.StartTime), separateReaders: make(chan struct{}, maxSeparateReaders)}
	e.loop.queueBytes = cmp.Or(c.QueueBytes, defaultQueueBytes)
	e.reads = newReads(c.Router, e.loop)
	e.samples.now = e.loop.now
	e.requests.New = newRequest
	return e
}

// Start sets the worker and its engine. Then the caller must call Run and RunReads, each on a goroutine of its own.
func (e *Executor) Start(w *worker.Worker, engine Engine) {
	e.engine = engine
	e.loop.worker, e.loop.reads = w, e.reads
	e.started.Store(true)
}

// Started reports whether Start was called.
func (e *Executor) Started() bool { return e.started.Load() }

// Run executes requests until ctx ends or the worker fails.
func (e *Executor) Run(ctx context.Context) error { return e.loop.run(ctx) }

// RunReads repeats unanswered questions of ReadIndex until ctx ends.
func (e *Executor) RunReads(ctx context.Context) { e.reads.run(ctx) }

// Now is the clock of the worker: monotonic, from the start of the node.
func (e *Executor) Now() time.Duration { return e.loop.now() }

// StateListener receives the states that the worker publishes of its replicas.
func (e *Executor) StateListener() worker.StateListener { return e.reads }

// Mode is that of the worker, which must not decide whether a key is refused.
func (e *Executor) Mode() layout.Mode {
	if !e.started.Load() {
		return layout.Serving
	}
	return e.loop.worker.Mode()
}

// ClientsWait reports whether Mode is Restoring or Standby.
func (e *Executor) ClientsWait() bool { return e.Mode() >= layout.Restoring }

// Standby reports whether Mode is Standby.
func (e *Executor) Standby() bool { return e.Mode() == layout.Standby }

// Suspended reports whether Mode is Suspended.
func (e *Executor) Suspended() bool { return e.Mode() == layout.Suspended }

// Failed reports whether Run returned an error.
func (e *Executor) Failed() bool { return e.loop.failed() }

// stallLimit is far above the time of a turn on a disk that works.
const stallLimit = 2 * time.Second

// Stalled reports whether the worker has begun no turn for 2 s, as when its disk hangs. The replicas apply nothing meanwhile.
func (e *Executor) Stalled() bool {
	return e.loop.now()-time.Duration(e.loop.turnAt.Load()) > stallLimit+e.loop.tick
}

// Pause stops the raft groups until Resume. It must be called before Run.
func (e *Executor) Pause() { e.loop.paused.Store(true) }

// Resume lets the raft groups run.
func (e *Executor) Resume() { e.loop.resume() }

// Deliver hands raft messages of other nodes to the worker.
func (e *Executor) Deliver(batch []wire.RaftMessage) { e.loop.deliver(batch) }

// Do runs fn on the worker's goroutine, some time later. It reports false if the Executor has ended: fn will not run.
func (e *Executor) Do(fn func(*worker.Worker)) bool { return e.loop.do(fn) }

// Wait runs fn on the worker's goroutine and waits until it has run. After an error fn may run later, or never.
func (e *Executor) Wait(ctx context.Context, fn func(*worker.Worker)) error {
	return e.loop.ask(ctx, fn)
}

// Ask returns the result of fn, which runs on the worker's goroutine. After an error fn may still run, so it must not write to
// variables of the caller.
func Ask[T any](ctx context.Context, e *Executor, fn func(*worker.Worker) T) (T, error) {
	var result T
	if err := e.Wait(ctx, func(w *worker.Worker) { result = fn(w) }); err != nil {
		var none T
		return none, err
	}
	return result, nil
}

// AnswerReadIndex answers another node's ReadIndex question without waiting (transport.Config.Answer).
func (e *Executor) AnswerReadIndex(_ ring.NodeID, method uint8, body []byte) (resp []byte, ok bool) {
	return e.reads.answer(method, body)
}
