package executor

import (
	"context"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/locktable"
)

// reads confirms the leaderships of this node by asking other voters, and answers such questions of other leaders. Neither
// waits for a turn of the worker, so no read waits for a disk.
type reads struct {
	router *router.Router
	loop   *loop
	used   atomic.Bool   // since the worker's last tick
	wake   chan struct{} // holds a token when run must tick

	mu       sync.Mutex // guards what follows
	index    *readindex.Tracker
	replicas map[ring.PartitionID]replicaState
	led      *ledSet // nil after a leadership has begun or ended
	asking   bool    // a goroutine is about to send the questions of all new reads
	ticking  bool    // run ticks
	closed   bool
	updateAt time.Duration // see updateRoundTrips

	termsMu sync.Mutex // guards terms
	terms   *readindex.TermTable
}

// replicaState is what readers need of a replica.
type replicaState struct {
	clock    worker.Clock // only of a leader
	locks    *locktable.Filter
	progress *storage.Progress
	term     uint64
	leading  bool
	damaged  bool
	refusal  error // why it answers no linearizable read
}

var _ worker.StateListener = (*reads)(nil)

const (
	// answerTimeout bounds a question to another node. Other voters are asked long before.
	answerTimeout = 5 * time.Second

	readTick     = 10 * time.Millisecond // between two looks at unanswered questions
	maxIdleTicks = 100                   // without a read, after which run stops ticking
	forgetTicks  = 50                    // between two removals of abandoned reads
)

func newReads(r *router.Router, l *loop) *reads {
	return &reads{
		router: r, loop: l, wake: make(chan struct{}, 1),
		index: readindex.NewTracker(), replicas: make(map[ring.PartitionID]replicaState), terms: readindex.NewTermTable(rand.Uint64()),
	}
}

// ReplicasChanged implements worker.StateListener.
func (r *reads) ReplicasChanged(changed []worker.ReplicaState) {
	r.termsMu.Lock()
	for i := range changed {
		s := &changed[i]
		r.terms.Set(s.Group, s.Replica, s.Term)
	}
	r.termsMu.Unlock()
	r.change(func() {
		for i := range changed {
			s := &changed[i]
			old, now := r.replicas[s.Group], replicaState{s.Clock, s.Locks, s.Progress, s.Term, s.Leading, s.Damaged, s.Refusal}
			if r.replicas[s.Group] = now; old.led(s.Group) != now.led(s.Group) {
				r.led = nil
			}
			r.index.Update(&s.ReplicaState)
		}
	})
}

// ReplicaRemoved implements worker.StateListener.
func (r *reads) ReplicaRemoved(p ring.PartitionID) {
	r.termsMu.Lock()
	r.terms.Remove(p)
	r.termsMu.Unlock()
	r.change(func() {
		r.index.Remove(p)
		delete(r.replicas, p)
		r.led = nil
	})
}

// change calls fn, which may change the fields guarded by mu, and carries out the effects.
func (r *reads) change(fn func()) {
	r.mu.Lock()
	fn()
	r.index.SendRequests()
	e := r.take()
	r.mu.Unlock()
	r.carryOut(e)
}

// take returns the effects of the last calls of index, and completes the requests that have ended. The caller must hold mu.
func (r *reads) take() readindex.Effects {
	e := r.index.Take()
	for i := range e.Results {
		q, _ := e.Results[i].Tag.(*request)
		q.Op.Term, q.Op.Err = e.Results[i].Term, e.Results[i].Err
		q.index, q.clock = e.Results[i].Index, command.Millis(e.Results[i].Clock)
		if r.closed {
			q.Op.Err = router.ErrClosed
		}
		if q.replica = r.replicas[q.Op.Group]; q.Op.Err == nil && !q.joint {
			q.Op.Err = q.replica.refusal // a halted replica publishes no locks
		}
	}
	return e
}

func (r *reads) carryOut(e readindex.Effects) {
	for i := range e.Requests {
		r.ask(&e.Requests[i])
	}
	for i := range e.Results {
		q, _ := e.Results[i].Tag.(*request)
		if q.Op.Err == nil && !q.confirmOnly {
			err := r.loop.submit(&q.Op)
			if err == nil {
				continue // the worker ends it
			}
			q.Op.Err = err
		}
		q.end()
	}
}

func (r *reads) ask(a *readindex.OutgoingRequest) {
	to, number := a.To, a.Number
	method, appendRequest, decode := router.NumberReadIndex, readindex.AppendRequest, readindex.DecodeResponse
	if len(a.Reads) > 0 {
		method, appendRequest, decode = router.NumberFollowerRead, readindex.AppendFollowerRequest, readindex.DecodeFollowerResponse
	}
	body := appendRequest(router.AppendPartition(make([]byte, 0, 2+readindex.RequestBytes(&a.Request)), 0), &a.Request)
	r.router.SendUrgent(to, method, time.Now().Add(answerTimeout), body, func(resp []byte, err error) {
		var answer readindex.Response
		if err == nil {
			answer, err = decode(resp)
		}
		r.change(func() {
			if err != nil {
				r.index.RequestFailed(to, number)
			} else {
				r.index.HandleResponse(to, &answer)
			}
		})
	})
}

// answer answers another leader's question.
func (r *reads) answer(method uint8, body []byte) (resp []byte, ok bool) {
	if len(body) < 2 {
		return nil, false
	}
	switch router.Number(method) {
	case router.NumberReadIndex:
		q, err := readindex.DecodeRequest(body[2:])
		if err != nil {
			return nil, false
		}
		a := r.check(&q)
		return readindex.AppendResponse(make([]byte, 0, 24), &a), true
	case router.NumberFollowerRead:
		q, err := readindex.DecodeFollowerRequest(body[2:])
		if err != nil {
			return nil, false
		}
		a := r.check(&q)
		a.Reads = r.confirm(q.Reads)
		return readindex.AppendFollowerResponse(make([]byte, 0, 2+16*len(a.Reads)+24), &a), true
	}
	return nil, false
}

func (r *reads) check(q *readindex.Request) readindex.Response {
	r.termsMu.Lock()
	defer r.termsMu.Unlock()
	return r.terms.Check(q)
}

// confirm answers the claims of followers that wait to read.
func (r *reads) confirm(claims []readindex.Claim) []readindex.LeaderState {
	r.used.Store(true)
	states, now := make([]readindex.LeaderState, len(claims)), r.loop.now()
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range claims {
		states[i] = r.index.Confirm(&claims[i])
		states[i].Clock = int64(r.replicas[claims[i].Group].clock.Now(now))
	}
	return states
}

// AskLast names the nodes that should confirm reads only if the others do not. It replaces those of the last call.
func (e *Executor) AskLast(nodes []ring.NodeID) {
	e.reads.change(func() { e.reads.index.AskLast(nodes) })
}

// Damaged reports whether this node's replica of p is damaged or halted.
func (e *Executor) Damaged(p ring.PartitionID) bool {
	e.reads.mu.Lock()
	defer e.reads.mu.Unlock()
	return e.reads.replicas[p].damaged
}

// begin confirms the leadership for q, a read, and then ends it or submits it to the worker. After an error q is not executed.
func (r *reads) begin(q *request) error { return r.start(func() error { return r.read(q) }) }

// read adds q to the index. The caller must hold mu.
func (r *reads) read(q *request) error {
	p := q.Op.Group
	if p != ring.MetaPartition { // which the nodes read periodically
		r.used.Store(true)
	}
	switch refusal := r.replicas[p].refusal; {
	case refusal != nil && (q.follower || r.replicas[p].leading):
		return refusal
	case q.follower && !r.beginAsFollower(p, q):
		r.startTicking() // a leader that was silent is asked again after some ticks
		return readindex.ErrUnconfirmed
	case !q.follower && !r.index.Read(p, q):
		return r.refusal(p)
	}
	return nil
}

// refusal returns the error of a read of p, which this node does not lead or cannot read. The caller must hold mu.
func (r *reads) refusal(p ring.PartitionID) error {
	if s := r.replicas[p]; s.leading && s.refusal != nil {
		return s.refusal
	}
	// If the router names this node, the worker is about to publish that it leads. The caller then tries again.
	return &replica.NotLeaderError{Partition: p, Leader: replica.MakeID(r.router.Leader(p), 0)}
}

// start calls add with mu held, and sends the questions for the reads that it has added to the index. After an error it has added none.
func (r *reads) start(add func() error) error {
	r.mu.Lock()
	var err error
	switch {
	case r.closed:
		err = router.ErrClosed
	case r.index.Pending() >= maxWaitingOps:
		err = router.ErrOverloaded
	default:
		if !r.ticking {
			r.updateRoundTrips()
		}
		err = add()
	}
	if err != nil {
		r.mu.Unlock()
		return err
	}
	r.startTicking()
	ask := !r.asking
	r.asking = true
	e := r.take()
	r.mu.Unlock()
	r.carryOut(e)
	if ask {
		runtime.Gosched() // lets other reads share the question
		r.change(func() { r.asking = false })
	}
	return nil
}

// startTicking makes run tick. The caller must hold mu.
func (r *reads) startTicking() {
	if !r.ticking {
		r.ticking = true
		routine.Signal(r.wake)
	}
}

// updateRoundTrips tells the index how far the other nodes are, once a second. The caller must hold mu.
func (r *reads) updateRoundTrips() {
	if now := r.loop.now(); now >= r.updateAt {
		r.updateAt = now + time.Second
		r.index.SetRoundTrips(r.router.RoundTrips(), readTick)
	}
}

// run repeats unanswered questions until ctx ends. It does not tick while there are no reads.
func (r *reads) run(ctx context.Context) {
	ticker := time.NewTicker(readTick)
	defer ticker.Stop()
	for idle, ticks := 0, 0; ; ticks++ {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		on := false
		r.change(func() {
			r.index.Tick()
			if ticks%forgetTicks == 0 {
				r.index.Cancel(isAbandoned)
			}
			r.updateRoundTrips()
			if idle++; r.index.Pending() > 0 {
				idle = 0
			}
			if idle >= maxIdleTicks {
				idle, r.ticking = 0, false
			}
			on = r.ticking
		})
		if on {
			continue
		}
		ticker.Stop()
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		}
		ticker.Reset(readTick)
	}
}

func isAbandoned(t readindex.Tag) bool {
	q, _ := t.(*request)
	return q.stage.Load() == abandoned || q.group != nil && q.group.Abandoned.Load()
}

// close ends all reads with ErrClosed, and refuses new ones.
func (r *reads) close() {
	r.change(func() {
		r.closed = true
		r.index.Close()
	})
}
