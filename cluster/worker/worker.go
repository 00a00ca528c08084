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

	"github.com/ringkv/ringkv/cluster/internal/leaders"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// Worker owns the replicas of a node. It is not safe for concurrent use: one goroutine calls all its methods. Between two
// Turns, it passes in what has arrived by Deliver, Submit and the like.
type Worker struct {
	host
	log    *raftlog.Log
	engine engine.Engine
	out    Outbox
	logger *slog.Logger
	err    error // final: every later Turn returns it

	groups map[ring.PartitionID]*group
	sorted []*group // the same groups, by number
	state  *meta.State

	// A pass takes the Readys of several groups through one write of the log and one engine batch.
	pass        []groupReady // between turns it is empty, except during a group commit
	groupCommit groupCommit
	applier     applier
	sync        engineSync

	leaders   leaderShared
	janitor   janitor
	restoring atomic.Bool // see ClientsWait

	deletions []*deletion
	retention logRetention

	diskUsage  DiskUsage
	lowDisk    []ring.NodeID // nodes whose disks are nearly full
	reach      Reachability
	reachSince int // tick of the last change
	advice     leaders.Advice

	// Reused memory.
	batch   raftlog.Batch
	entries []raftlog.Entry
}

// Open starts the replicas that the log and the engine hold, and finishes what a crash interrupted.
func Open(cfg Config, now time.Duration) (*Worker, error) {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	w := &Worker{host: host{moment: moment{now: now}, cfg: cfg}, log: cfg.Log, engine: cfg.Engine, out: cfg.Outbox, logger: cfg.Logger,
		groups: make(map[ring.PartitionID]*group)}
	w.applier = applier{batch: storage.NewBatch(cfg.Engine), changeLog: cfg.Changes, now: cfg.Now, logger: cfg.Logger}
	w.janitor.moment = &w.moment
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
		w.janitor.noteRequest()
	}
	g := w.groups[op.Group]
	if g == nil || g.install != nil {
		op.finish(&replica.NotLeaderError{Partition: op.Group, Leader: w.preferredLeader(op.Group)})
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
	if op.Term != g.rep.Term() { // the leadership that readindex confirmed is over
		op.finish(replica.ErrDropped)
		return
	}
	g.lead.admitRead(op)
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
	g.schedule()
}

// Close fails all pending requests. It does not close the log and the engine.
func (w *Worker) Close() {
	for _, g := range w.sorted {
		w.closeGroup(g)
	}
	w.groups, w.sorted, w.scheduled, w.janitor.expireAgain = nil, nil, nil, nil
}

// closeGroup fails everything that waits for a replica which is being destroyed or restored. The replica's part of a pass that
// waits for a group commit can be dropped, since nothing that promises it was sent.
func (w *Worker) closeGroup(g *group) {
	w.pass = slices.DeleteFunc(w.pass, func(r groupReady) bool { return r.g == g })
	g.inPass = false
	g.failPending()
}
