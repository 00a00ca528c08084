// Package worker owns all replicas of a node: their raft log, their state machines and the order in which both reach the disk.
// It guarantees that votes and acknowledgements are sent after the fsync that makes them true, and that a client gets its
// result when the entry is durable on a majority and applied here. DESIGN.md has the details.
//
// The package has no clock, no goroutine and no network. Package sim therefore runs whole clusters of workers from one seed.
package worker

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

// Worker owns the replicas of a node. It is not safe for concurrent use: one goroutine calls all its methods. Between two
// Turns, it passes in what has arrived by Deliver, Submit and the like.
type Worker struct {
	host
	err       error // final: every later Turn returns it
	diskUsage DiskUsage

	replicas   replicaSet
	disk       durability
	leaders    leaderShared
	elections  elections
	janitor    janitor
	indexer    indexer
	fields     fieldIndexer
	background background
	mode       atomic.Uint32 // see Mode

	// A pass takes the Readys of several groups through one write of the log and one engine batch.
	pass        []groupReady // between turns it is empty, except during a group commit
	groupCommit groupCommit
	applier     applier
}

// Open starts the replicas that the log and the engine hold, and finishes what a crash interrupted.
func Open(cfg Config, now time.Duration) (_ *Worker, err error) {
	defer recoverLogRead(&err) // the only voter of a group campaigns at once, and reads entries for that
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	w := &Worker{host: host{workerTime: workerTime{now: now}, cfg: cfg}, groupCommit: groupCommit{delay: cfg.GroupCommitDelay}}
	w.disk = durability{log: cfg.Log, engine: cfg.Engine, logger: cfg.Logger, retention: logRetention{
		log: cfg.Log, keepEntries: cmp.Or(cfg.KeepEntries, keepEntries), budget: cmp.Or(cfg.LogBytes, defaultLogBytes),
	}}
	w.replicas = replicaSet{host: &w.host, disk: &w.disk, onRemove: w.forget, groups: make(map[ring.PartitionID]*group)}
	w.elections = elections{workerTime: &w.workerTime, placement: &w.placement, logger: cfg.Logger,
		node: cfg.Node, electionTicks: cfg.ElectionTicks, heartbeatTicks: cfg.HeartbeatTicks}
	w.background.engine, _ = cfg.Engine.(engine.BackgroundWriter)
	w.janitor = janitor{workerTime: &w.workerTime, background: &w.background}
	w.indexer = indexer{workerTime: &w.workerTime, disk: &w.disk, level: w.Level}
	w.applier = applier{batch: storage.NewBatch(cfg.Engine), background: &w.background, changeLog: cfg.Changes, now: cfg.Now, logger: cfg.Logger}
	w.fields = fieldIndexer{replicas: &w.replicas, batch: w.applier.batch, postponed: make(map[ring.PartitionID]time.Duration)}
	if err := cfg.Engine.Sync(); err != nil { // the next steps rely on what they read, which may only be in the page cache
		return nil, fmt.Errorf("sync state machines: %w", err)
	}
	w.replicas.forgetLogPosition()
	for _, id := range cfg.Log.Groups() {
		if err := w.replicas.openAtStart(id); err != nil {
			return nil, err
		}
	}
	w.MarkLosses()
	w.cfg.reportLevel()
	if err := w.readState(); err != nil {
		return nil, err
	}
	w.fields.updateUninformed()
	w.elections.awaitLeaders(w.replicas.sorted, cfg.Log)
	return w, nil
}

// recoverLogRead turns raft's panic about an unreadable log into an error. It must be deferred.
func recoverLogRead(err *error) {
	reason := recover()
	if cause, ok := reason.(error); ok && errors.Is(cause, replica.ErrLogRead) {
		*err = cause
	} else if reason != nil {
		panic(reason)
	}
}

// SetTime advances the clock before requests and messages are passed in, so that they are not stamped with the time of the last
// turn.
func (w *Worker) SetTime(now time.Duration) { w.now = max(w.now, now) }

// Submit accepts a request. The worker calls op.Done, possibly before Submit returns.
func (w *Worker) Submit(op *Op) {
	op.pending = true
	if op.Group != ring.MetaPartition {
		w.janitor.noteRequest()
	}
	g := w.replicas.groups[op.Group]
	if g == nil || g.install != nil {
		op.finish(&replica.NotLeaderError{Partition: op.Group, Leader: w.placement.preferredLeader(op.Group)})
		return
	}
	if g.lead == nil {
		op.finish(g.notLeader())
		return
	}
	if err := g.refusal(); err != nil {
		op.finish(err)
		return
	}
	if op.Kind == Write {
		g.lead.admit(op)
		return
	}
	if op.Reserve != nil {
		g.lead.reserve(op)
		return
	}
	if op.Term != g.rep.Term() { // the leadership that readindex confirmed is over
		op.finish(replica.ErrDropped)
		return
	}
	g.lead.admitRead(op)
}

// Deliver accepts a raft message from another node.
func (w *Worker) Deliver(p ring.PartitionID, m *raftpb.Message) {
	if w.err != nil { // a log that has failed looks empty to raft
		return
	}
	if g := w.receiver(p, m); g != nil && g.install == nil && !w.diskUsage.rejectsEntries(p, m) { // otherwise raft sends it again
		if g.lead != nil {
			g.lead.noteWatched(m)
		}
		w.step(g, m)
	}
}

// receiver returns the replica for a message, or nil. A leader's message may create one.
func (w *Worker) receiver(p ring.PartitionID, m *raftpb.Message) *group {
	if g := w.replicas.groups[p]; g != nil {
		return g
	}
	g, err := w.replicas.create(p, m)
	w.err = cmp.Or(w.err, err)
	return g
}

// step passes a message to a replica. The next Turn returns its error, which is final.
func (w *Worker) step(g *group, m *raftpb.Message) {
	g.noteCompaction(m)
	g.noteTransferee(m)
	if err := g.rep.Step(m); err != nil && w.err == nil {
		w.err = err
	}
	g.schedule()
}

// Close fails all pending requests. It does not close the log and the engine.
func (w *Worker) Close() {
	for _, g := range w.replicas.sorted {
		g.failPending()
	}
	w.replicas.groups, w.replicas.sorted, w.pass, w.scheduled, w.janitor.unfinished = nil, nil, nil, nil, nil
}

// forget removes a replica that is destroyed or opened again from the lists of pending work. Its part of a pass that waits for a
// group commit can be dropped, since nothing that promises it was sent.
func (w *Worker) forget(g *group) {
	w.pass = slices.DeleteFunc(w.pass, func(r groupReady) bool { return r.g == g })
	w.scheduled, w.delayedGroups = without(w.scheduled, g), without(w.delayedGroups, g)
	w.janitor.unfinished = without(w.janitor.unfinished, g)
}
