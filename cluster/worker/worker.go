// Package worker owns all replicas of a node: their raft log, their state machines and the order in which both reach the disk.
// It guarantees that votes and acknowledgements are sent after the fsync that makes them true, and that a client gets its
// result when the entry is durable on a majority and applied here. DESIGN.md has the details.
//
// The package has no clock, no goroutine and no network. Package sim therefore runs whole clusters of workers from one seed.
package worker

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/hotkeys"
	"github.com/ringkv/ringkv/cluster/internal/leaders"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/worker/lockqueue"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// Worker owns the replicas of a node. It is not safe for concurrent use: one goroutine calls all its methods. Between two
// Turns, it passes in what has arrived by Deliver, Submit and the like.
type Worker struct {
	cfg    Config
	log    *raftlog.Log
	engine engine.Engine
	out    Outbox
	logger *slog.Logger

	now   time.Duration // on the caller's monotonic clock
	ticks int
	err   error // final: every later Turn returns it

	groups    map[ring.PartitionID]*group
	sorted    []*group // the same groups, by number
	scheduled []*group // groups that may have a Ready
	state     *meta.State

	// A pass takes the Readys of several groups through one write of the log and one engine batch.
	pass          []groupReady // between turns it is empty, except during a group commit
	groupCommit   groupCommit
	applier       applier
	changedStates []ReplicaState // not published yet
	sync          engineSync

	hold          hold
	restoring     atomic.Bool // see ClientsWait
	delayedGroups []*group    // groups with delayed work
	delayEnd      time.Duration
	lastAgentEnd  time.Duration // when expireLastAgents has work; 0: never

	deletions     []*deletion
	expireAgain   []*group // groups whose last expire command left keys that are due
	expired       uint64   // keys that expired in groups led by this node
	purger        purger
	commitLatency time.Duration // moving average, from proposing to applying
	retention     logRetention
	conflicts     hotkeys.Log // of writes and transactions that waited for a key

	diskUsage  DiskUsage
	lowDisk    []ring.NodeID // nodes whose disks are nearly full
	reach      Reachability
	reachSince int // tick of the last change
	advice     leaders.Advice

	// Reused memory.
	batch     raftlog.Batch
	entries   []raftlog.Entry
	changes   []change.Batch
	decisions []lockqueue.Decision
}

// Open starts the replicas that the log and the engine hold, and finishes what a crash interrupted.
func Open(cfg Config, now time.Duration) (*Worker, error) {
	w := &Worker{cfg: cfg, log: cfg.Log, engine: cfg.Engine, out: cfg.Outbox, logger: cfg.Logger, now: now,
		groups: make(map[ring.PartitionID]*group)}
	w.applier.w = w
	if w.logger == nil {
		w.logger = slog.New(slog.DiscardHandler)
	}
	w.retention = logRetention{
		log: cfg.Log, keepEntries: cmp.Or(cfg.KeepEntries, keepEntries), budget: cmp.Or(cfg.LogBytes, defaultLogBytes),
	}
	if err := w.engine.Sync(); err != nil { // the next steps rely on what they read, which may only be in the page cache
		return nil, fmt.Errorf("sync state machines: %w", err)
	}
	for _, id := range w.log.Groups() {
		if err := w.openGroup(id); err != nil {
			return nil, err
		}
	}
	w.MarkLosses()
	w.notifyLevel()
	w.updateRestoring()
	if err := w.readState(); err != nil {
		return nil, err
	}
	w.awaitLeaders()
	return w, nil
}

// SetTime advances the clock before requests and messages are passed in, so that they are not stamped with the time of the last
// turn.
func (w *Worker) SetTime(now time.Duration) { w.now = max(w.now, now) }

// Submit accepts a request. The worker calls op.Done, possibly before Submit returns.
func (w *Worker) Submit(op *Op) {
	if op.Group != ring.MetaPartition {
		w.purger.lastRequest = w.ticks
	}
	g := w.groups[op.Group]
	if g == nil || g.install != nil {
		op.finish(&replica.NotLeaderError{Partition: op.Group, Leader: w.preferredLeader(op.Group)})
		return
	}
	if !g.rep.Leading() {
		op.finish(&replica.NotLeaderError{Partition: op.Group, Leader: g.rep.Leader()})
		return
	}
	if err := g.refusal(); err != nil {
		op.finish(err)
		return
	}
	if op.Kind == Write {
		w.admit(g, op)
		return
	}
	if op.Term != g.rep.Term() { // the leadership that readindex confirmed is over
		op.finish(replica.ErrDropped)
		return
	}
	w.admitRead(g, op)
}

// Deliver accepts a raft message from another node.
func (w *Worker) Deliver(p ring.PartitionID, m *raftpb.Message) {
	g := w.groups[p]
	if g == nil {
		if g = w.create(p, m); g == nil {
			return
		}
	}
	if g.install != nil || w.rejectsEntries(p, m) {
		return // raft sends it again
	}
	w.step(g, m)
}

// step passes a message to a replica. The next Turn returns its error, which is final.
func (w *Worker) step(g *group, m *raftpb.Message) {
	if err := g.rep.Step(m); err != nil && w.err == nil {
		w.err = err
	}
	w.schedule(g)
}

// Close fails all pending requests. It does not close the log and the engine.
func (w *Worker) Close() {
	for _, g := range w.sorted {
		w.closeGroup(g)
	}
	w.groups, w.sorted, w.scheduled, w.expireAgain = nil, nil, nil, nil
}

// closeGroup fails everything that waits for a replica which is being destroyed or restored. The replica's part of a pass that
// waits for a group commit can be dropped, since nothing that promises it was sent.
func (w *Worker) closeGroup(g *group) {
	w.pass = slices.DeleteFunc(w.pass, func(r groupReady) bool { return r.g == g })
	g.inPass = false
	w.failPending(g)
}

// failPending closes the state machine of a replica, and fails everything that waits for it.
func (w *Worker) failPending(g *group) {
	g.part.Close()
	lost, dropped := g.rep.Close()
	w.finishAll(g, lost, replica.ErrOutcomeUnknown)
	w.finishAll(g, dropped, replica.ErrDropped)
	w.dropHeld(g)
	w.rejectDelayed(g, replica.ErrDropped)
	w.clearQueue(g, replica.ErrDropped)
	w.rejectAcquires(g, replica.ErrDropped)
}

func (w *Worker) finishAll(g *group, tags []replica.Tag, err error) {
	for _, t := range tags {
		if op, ok := t.(*Op); ok {
			w.finish(g, op, err)
		}
	}
}

// schedule makes the next pass look for a Ready of g.
func (w *Worker) schedule(g *group) {
	if !g.scheduled {
		g.scheduled = true
		w.scheduled = append(w.scheduled, g)
	}
}
