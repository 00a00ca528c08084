package executor

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

const (
	maxWaitingOps      = 16 << 10
	maxWaitingMessages = 64 << 10
	// defaultQueueBytes is the default of Config.QueueBytes.
	defaultQueueBytes = 64 << 20
	// shortCommand is the size of commands that are always let in.
	shortCommand = 1 << 10
)

// loop is the worker's goroutine and its queue.
type loop struct {
	worker     *worker.Worker
	reads      *reads
	prefetcher Prefetcher // or nil
	tick       time.Duration
	now        func() time.Duration // monotonic, since the node started
	// queueBytes bounds the entries of the waiting messages. It also bounds the commands of all writes from their submission to their
	// answer, and with them what the groups that this node leads keep of their logs in memory and on the way to other nodes.
	queueBytes int

	paused  atomic.Bool  // the raft groups stand still
	idle    atomic.Bool  // as of the last tick
	writing atomic.Int64 // bytes of the commands that were submitted and not answered yet
	turnAt  atomic.Int64 // now at the begin of the last turn; there is one at every tick

	mu     sync.Mutex // guards in and closed
	in     inbox
	closed bool

	wake chan struct{} // holds a token while in has something
	done chan struct{} // closed when run has returned
	err  error         // of run, valid once done is closed
}

type inbox struct {
	messages []wire.RaftMessage
	bytes    int // of the messages' entries
	ops      []*worker.Op
	funcs    []func(*worker.Worker)
}

func (b *inbox) reset() {
	clear(b.messages)
	clear(b.ops)
	clear(b.funcs)
	b.messages, b.ops, b.funcs, b.bytes = b.messages[:0], b.ops[:0], b.funcs[:0], 0
}

func newLoop(tick time.Duration, startTime time.Time) *loop {
	since := func() time.Duration { return time.Since(startTime) }
	return &loop{tick: tick, now: since, queueBytes: defaultQueueBytes, wake: make(chan struct{}, 1), done: make(chan struct{})}
}

// run owns the worker until ctx ends or a turn fails.
func (l *loop) run(ctx context.Context) (err error) {
	defer close(l.done)
	defer func() {
		if r := recover(); r != nil {
			err = panicError(r)
		}
		l.err = err
		l.close()
	}()
	ticker := time.NewTicker(l.tick)
	defer ticker.Stop()
	delayed := time.NewTimer(0)
	defer delayed.Stop()
	var work inbox
	next := l.now() + l.tick
	for {
		paused := l.paused.Load()
		if paused || !l.worker.Busy() {
			if until, some := l.worker.Delayed(); some {
				delayed.Reset(until - l.now())
			}
			select {
			case <-ctx.Done():
			case <-l.wake:
			case <-ticker.C:
			case <-delayed.C:
			}
		}
		runtime.Gosched() // lets goroutines submit more for this turn: fewer and larger turns make a put a tenth cheaper

		// The stop comes before waiting work. In another turn, a replica could campaign for a node that is gone.
		if ctx.Err() != nil {
			return l.end(ctx)
		}
		l.take(&work)
		now := l.now() // after take: no request of this turn may have a later time stamp
		l.worker.SetTime(now)
		l.turnAt.Store(int64(now))
		if paused {
			work.messages = nil
			l.feed(&work)
			continue
		}
		if now >= next {
			l.worker.Tick(now)
			if l.reads.used.Swap(false) {
				l.worker.NoteReads()
			}
			l.idle.Store(l.worker.Idle())
			// Ticks missed while the process was paused are not made up: it must read the messages of the other nodes
			// before it may conclude that they are silent.
			next = now + l.tick
		}
		l.feed(&work)
		if err := l.worker.Turn(now); err != nil {
			return err
		}
	}
}

// panicError describes a panic of the worker. It is a bug, unless raft could not read its log.
func panicError(reason any) error {
	if err, ok := reason.(error); ok && errors.Is(err, replica.ErrLogRead) {
		return err
	}
	return fmt.Errorf("broken invariant: %v\n%s", reason, debug.Stack())
}

func (l *loop) resume() {
	l.paused.Store(false)
	routine.Signal(l.wake)
}

// end syncs the worker if the node was closed. A node that has failed must not write to its disk.
func (l *loop) end(ctx context.Context) error {
	if !errors.Is(context.Cause(ctx), router.ErrClosed) {
		return nil
	}
	return l.worker.Sync()
}

// failed reports whether run ended with an error.
func (l *loop) failed() bool {
	select {
	case <-l.done:
		return l.err != nil
	default:
		return false
	}
}

func (l *loop) take(work *inbox) {
	work.reset()
	l.mu.Lock()
	l.in, *work = *work, l.in
	l.mu.Unlock()
}

func (l *loop) feed(work *inbox) {
	l.prefetch(work)
	for _, m := range work.messages {
		l.worker.Deliver(ring.PartitionID(m.Group), m.Message)
	}
	for _, fn := range work.funcs {
		fn(l.worker)
	}
	for _, op := range work.ops {
		l.worker.Submit(op)
	}
}

// close refuses new requests and answers the waiting ones with ErrClosed.
func (l *loop) close() {
	l.mu.Lock()
	l.closed = true
	rest := l.in
	l.in = inbox{}
	l.mu.Unlock()
	for _, op := range rest.ops {
		op.Err = router.ErrClosed
		op.Done(op)
	}
	l.reads.close()
	l.worker.Close()
}

// submit hands an op to the worker. After an error it will not be executed.
func (l *loop) submit(op *worker.Op) error {
	l.mu.Lock()
	switch {
	case l.closed:
		l.mu.Unlock()
		return router.ErrClosed
	case len(l.in.ops) >= maxWaitingOps, !l.admit(op):
		l.mu.Unlock()
		return router.ErrOverloaded
	}
	l.in.ops = append(l.in.ops, op)
	l.mu.Unlock()
	routine.Signal(l.wake)
	return nil
}

// admit counts the bytes of a submitted command. It reports false if there are too many. Op.Done must call release.
func (l *loop) admit(op *worker.Op) bool {
	size, limit := int64(len(op.Data)), int64(l.queueBytes)
	if size <= budget.Small {
		limit += limit / 8
	}
	if total := l.writing.Add(size); total > limit && size > shortCommand {
		l.writing.Add(-size)
		return false
	}
	return true
}

// release undoes admit once the op is answered.
func (l *loop) release(op *worker.Op) { l.writing.Add(-int64(len(op.Data))) }

func (l *loop) deliver(batch []wire.RaftMessage) {
	size := 0
	for _, m := range batch {
		size += entryBytes(m.Message)
	}
	l.mu.Lock()
	full := len(l.in.messages) >= maxWaitingMessages || size > 0 && l.in.bytes >= l.queueBytes
	if l.closed || full {
		l.mu.Unlock()
		return
	}
	l.in.messages = append(l.in.messages, batch...)
	l.in.bytes += size
	l.mu.Unlock()
	routine.Signal(l.wake)
}

// entryBytes is the size of the entries that a message appends. The one that a heartbeat or a response names does not count.
func entryBytes(m *raftpb.Message) int {
	if m.GetType() != raftpb.MsgApp {
		return 0
	}
	n := 0
	for _, e := range m.GetEntries() {
		n += len(e.GetData())
	}
	return n
}

func (l *loop) do(fn func(*worker.Worker)) bool {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return false
	}
	l.in.funcs = append(l.in.funcs, fn)
	l.mu.Unlock()
	routine.Signal(l.wake)
	return true
}

func (l *loop) ask(ctx context.Context, fn func(*worker.Worker)) error {
	ran := make(chan struct{})
	if !l.do(func(w *worker.Worker) { fn(w); close(ran) }) {
		return router.ErrClosed
	}
	select {
	case <-ran:
		return nil
	case <-l.done:
		select {
		case <-ran:
			return nil
		default:
			return router.ErrClosed
		}
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
