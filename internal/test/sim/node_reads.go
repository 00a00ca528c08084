package sim

import (
	"time"

	"github.com/ringkv/ringkv/cluster/replication/keyread"
	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/locktable"
)

// This file has the parts of a node that run concurrently with the worker: reads and ReadIndex.

// readService handles linearizable reads and the ReadIndex questions of other nodes. In a real node other goroutines do that,
// concurrently with the worker's turns.
type readService struct {
	readIndex   *readindex.Tracker
	terms       *readindex.TermTable
	lockFilters map[ring.PartitionID]*locktable.Filter
	progress    map[ring.PartitionID]*storage.Progress
	led         map[ring.PartitionID]leadership
	ticking     bool              // readIndex receives ticks
	planned     []*concurrentTask // tasks that have not run yet
	suspended   []func()          // tasks that became due while the process was paused
}

// concurrentTask runs between or during the worker's turns, at the planned time or earlier.
type concurrentTask struct {
	do   func()
	done bool
}

func newReadService(n *node) readService {
	return readService{
		readIndex: readindex.NewTracker(), terms: readindex.NewTermTable(uint64(n.index)<<32 | uint64(n.pid)),
		lockFilters: make(map[ring.PartitionID]*locktable.Filter), progress: make(map[ring.PartitionID]*storage.Progress),
		led: make(map[ring.PartitionID]leadership),
	}
}

// readTick is the interval at which unanswered ReadIndex questions are repeated.
const readTick = 20 * time.Millisecond

// runConcurrently runs do after d, or earlier during a turn. It does not run if the process ends before.
func (n *node) runConcurrently(d time.Duration, do func()) {
	if n.worker == nil {
		return
	}
	pid, i := n.pid, &concurrentTask{do: do}
	n.planned = append(n.planned, i)
	n.w.after(d, func() {
		if n.pid == pid && n.worker != nil {
			n.runPlanned(i)
		}
	})
}

func (n *node) runPlanned(i *concurrentTask) {
	switch {
	case i.done:
	case n.paused:
		i.done = true
		n.suspended = append(n.suspended, i.do)
	default:
		i.done = true
		i.do()
	}
}

// interleave is called at points of a turn where other goroutines could run. It runs some of the planned tasks.
func (n *node) interleave() {
	if n.worker == nil || n.w.violation != nil {
		return
	}
	kept := n.planned[:0]
	for _, i := range n.planned {
		if !i.done {
			kept = append(kept, i)
		}
	}
	n.planned = kept
	for range 3 {
		if len(n.planned) > 0 && n.w.chance(0.3) {
			n.runPlanned(n.planned[n.w.rng.IntN(len(n.planned))])
		}
	}
}

// resumeReads runs the suspended tasks after a pause.
func (n *node) resumeReads() {
	suspended, pid := n.suspended, n.pid
	n.suspended = nil
	for _, do := range suspended {
		if n.pid == pid {
			do()
		}
	}
}

// stateListener receives the replica states that a worker publishes.
type stateListener struct{ n *node }

var _ worker.StateListener = stateListener{}

// ReplicasChanged implements worker.StateListener.
func (b stateListener) ReplicasChanged(changed []worker.ReplicaState) {
	n := b.n
	for i := range changed {
		s := &changed[i]
		n.terms.Set(s.Group, s.Replica, s.Term)
		n.lockFilters[s.Group], n.progress[s.Group] = s.Locks, s.Progress
		if delete(n.led, s.Group); s.Leading && s.Refusal == nil {
			n.led[s.Group] = leadership{s.Term, s.Locks, s.Progress}
		}
		n.readIndex.Update(&s.ReplicaState)
	}
	n.processReadIndex()
}

// ReplicaRemoved implements worker.StateListener.
func (b stateListener) ReplicaRemoved(p ring.PartitionID) {
	delete(b.n.led, p)
	b.n.terms.Remove(p)
	b.n.readIndex.Remove(p)
	b.n.processReadIndex()
}

// processReadIndex sends the questions of readIndex and continues the reads that it has confirmed or refused.
func (n *node) processReadIndex() {
	n.readIndex.SendRequests()
	e := n.readIndex.Take()
	for i := range e.Requests {
		n.w.sendQuestion(n, &e.Requests[i])
	}
	for i := range e.Results {
		switch q := e.Results[i].Tag.(type) {
		case *pendingRead:
			n.leadershipConfirmed(q, e.Results[i].Term, e.Results[i].Err)
		case *followerRead:
			q.confirmed(e.Results[i].Index, e.Results[i].Err)
		}
	}
	if n.readIndex.Pending() > 0 {
		n.tickReads()
	}
}

// tickReads gives readIndex a tick after readTick.
func (n *node) tickReads() {
	if n.ticking {
		return
	}
	n.ticking = true
	n.runConcurrently(readTick, func() {
		n.ticking = false
		n.readIndex.Tick()
		n.processReadIndex()
	})
}

// sendQuestion sends a ReadIndex question to another node and returns its answer. Both may be lost or duplicated.
func (w *world) sendQuestion(from *node, a *readindex.OutgoingRequest) {
	to, pid := w.nodeByID(a.To), from.pid
	if to == nil {
		return
	}
	appendRequest, decodeRequest := readindex.AppendRequest, readindex.DecodeRequest
	appendResponse, decodeResponse := readindex.AppendResponse, readindex.DecodeResponse
	if len(a.Reads) > 0 {
		appendRequest, decodeRequest = readindex.AppendFollowerRequest, readindex.DecodeFollowerRequest
		appendResponse, decodeResponse = readindex.AppendFollowerResponse, readindex.DecodeFollowerResponse
	}
	body := appendRequest(nil, &a.Request)
	w.sendConcurrently(from, to, func() {
		q, err := decodeRequest(body)
		if err != nil {
			w.violate("decode ReadIndex question: %w", err)
			return
		}
		answer := to.terms.Check(&q)
		answer.Reads = to.confirmFollowers(q.Reads)
		back := appendResponse(nil, &answer)
		w.sendConcurrently(to, from, func() {
			a, err := decodeResponse(back)
			if err != nil {
				w.violate("decode ReadIndex answer: %w", err)
			} else if from.pid == pid {
				from.readIndex.HandleResponse(to.id, &a)
				from.processReadIndex()
			}
		})
	})
}

// sendConcurrently delivers a message to a node concurrently with its turns. It may be lost or duplicated.
func (w *world) sendConcurrently(from, to *node, do func()) {
	copies := 1
	if w.chance(w.net.duplicates) {
		copies = 2
	}
	for range copies {
		if d, ok := w.net.transmit(from, to); ok {
			w.after(d/2, func() { to.runConcurrently(d-d/2, do) })
		}
	}
}

// pendingRead is an attempt to read that waits for ReadIndex.
type pendingRead struct {
	r      *request
	serial int
	op     *worker.Op

	confirmed func(term uint64, err error) // of a backup or a snapshot, which have no request
}

// startRead handles an attempt to read on the target node.
func (n *node) startRead(r *request, serial int) {
	if n.w.cfg.Bugs.SkipReadIndex && r.kind == readKey && n.leaders[r.group] == n.id {
		v := n.engine.View()
		defer v.Close()
		n.respond(r, serial, nil, n.replyFromView(r, v))
		return
	}
	if !n.readIndex.Read(r.group, &pendingRead{r: r, serial: serial, op: n.op(r)}) {
		n.respond(r, serial, &replica.NotLeaderError{Partition: r.group, Leader: replica.MakeID(n.leaders[r.group], 0)}, reply{})
		return
	}
	n.processReadIndex()
}

// leadershipConfirmed continues a read after ReadIndex, or fails it with err.
func (n *node) leadershipConfirmed(q *pendingRead, term uint64, err error) {
	if q.confirmed != nil {
		q.confirmed(term, err)
		return
	}
	if err != nil {
		n.respond(q.r, q.serial, err, reply{})
		return
	}
	q.op.Term = term
	if q.r.kind == readMembers {
		n.runConcurrently(n.schedulingDelay(), func() { n.enqueue(func(*worker.Worker) { n.readMembers(q.r, q.serial) }) })
		return
	}
	n.openRead(q.r.group, 0, q.op.Keys, func(v engine.View, ok bool) {
		if !ok { // the worker knows the exact locks, and delays the read
			n.enqueue(func(wk *worker.Worker) { n.submit(wk, q.r, q.serial, q.op) })
			return
		}
		n.respond(q.r, q.serial, nil, n.replyFromView(q.r, v))
	})
}

// openRead has package keyread open a view for a read that was just confirmed, and calls then with it. ok is false if the view does not
// show the keys. Other tasks and the worker run before each step.
func (n *node) openRead(p ring.PartitionID, index uint64, keys [][]byte, then func(v engine.View, ok bool)) {
	reads := []keyread.Read{{Partition: p, Keys: keys, Index: index, Locks: n.lockFilters[p], Progress: n.progress[p]}}
	n.sched.Go(func() {
		n.letOthersRun()
		v := keyread.Open(lateViews{n}, reads)
		defer v.Close()
		then(v, reads[0].Err == nil)
	})
}

// lateViews lets others run before it opens a view.
type lateViews struct{ n *node }

// View implements keyread.Engine.
func (l lateViews) View() engine.View {
	l.n.letOthersRun()
	return l.n.engine.View()
}

// letOthersRun suspends the current goroutine. Unlike a sleep, it may end in the middle of a turn of the worker.
func (n *node) letOthersRun() {
	s := n.sched
	r := s.current
	n.runConcurrently(n.schedulingDelay(), func() { s.switchTo(r) })
	if !r.yield(struct{}{}) {
		panic(killed{})
	}
}

// schedulingDelay returns the time until a goroutine runs, which is sometimes long.
func (n *node) schedulingDelay() time.Duration {
	if n.w.chance(0.05) {
		return n.w.randomDuration(0, defaultAttemptTimeout)
	}
	return n.w.randomDuration(0, 5*time.Millisecond)
}

// interleaving wraps an engine so that other tasks run during its commits.
func interleaving(e engine.Engine, n *node) engine.Engine {
	i := interleavedEngine{e, n}
	if s, ok := e.(engine.BackgroundSyncer); ok {
		return interleavedSyncer{i, s}
	}
	return i
}

type interleavedEngine struct {
	engine.Engine
	n *node
}

type interleavedSyncer struct {
	interleavedEngine
	engine.BackgroundSyncer
}

// Batch implements storage.Engine.
func (e interleavedEngine) Batch() engine.Batch { return interleavedBatch{e.Engine.Batch(), e.n} }

type interleavedBatch struct {
	engine.Batch
	n *node
}

// Commit implements storage.Batch.
func (b interleavedBatch) Commit() error {
	b.n.interleave()
	err := b.Batch.Commit()
	b.n.interleave()
	return err
}
