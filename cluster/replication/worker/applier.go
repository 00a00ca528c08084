package worker

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
)

// applier fills engine batches with committed entries, and returns their results.
type applier struct {
	batch      *storage.Batch
	background *background
	changeLog  ChangeLog            // may be nil
	now        func() time.Duration // may be nil
	logger     *slog.Logger

	applied applied
	changes []change.Batch // reused memory
}

// applied is what the entries of one batch have done.
type applied struct {
	startTime   time.Duration
	touched     []*group
	results     []result // to deliver once the batch is committed
	replaced    []*group // groups whose keys a restore has replaced
	purgeBytes  int      // the part of the batch's size that purges have added
	metaChanged bool     // the batch changes the metadata partition
	confChanged bool     // the batch contains a raft configuration
	modeChanged bool     // the batch may begin or end a restore or a suspension
}

// reset keeps only the memory of the slices.
func (d *applied) reset() {
	*d = applied{touched: reuse(d.touched), results: reuse(d.results), replaced: reuse(d.replaced)}
}

// apply applies an entry to the state machine, or a configuration to raft. After storage.ErrBatchFull it has done nothing.
func (a *applier) apply(g *group, e *raftpb.Entry) (command.Result, error) {
	if a.batch.Empty() && a.now != nil {
		a.applied.startTime = a.now()
	}
	if e.GetType() != raftpb.EntryNormal {
		if !a.batch.Fits(g.part, nil) {
			return command.Result{}, storage.ErrBatchFull
		}
		a.applied.confChanged = true
		conf, err := g.rep.ApplyConf(e)
		if err != nil {
			return command.Result{}, err
		}
		return command.Result{}, a.batch.SetConf(g.part, e.GetIndex(), e.GetTerm(), conf)
	}
	if level := command.LevelOf(e.GetData()); level > g.level() {
		return command.Result{}, &EarlyCommandError{Partition: g.id, Index: e.GetIndex(), Level: level, Cluster: g.level()}
	}
	before := a.batch.Size()
	res, err := a.batch.Apply(g.part, e.GetIndex(), e.GetTerm(), e.GetData())
	if res.Status == command.StatusPurged {
		a.applied.purgeBytes += a.batch.Size() - before
	}
	return res, err
}

// collect keeps what an applied entry has done until the batch is committed.
func (a *applier) collect(g *group, e *raftpb.Entry, res *command.Result) {
	d := &a.applied
	if n := len(d.touched); n == 0 || d.touched[n-1] != g {
		d.touched = append(d.touched, g)
	}
	d.modeChanged = d.modeChanged || res.Status == command.StatusRestored || res.Status == command.StatusEpoch
	d.metaChanged = d.metaChanged || g.id == ring.MetaPartition && e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0
	tag, ours := g.rep.Applied(e.GetIndex(), e.GetTerm())
	op, asked := tag.(*Op) // otherwise it is maintenance, or another leader's entry
	if res.Txn != nil && g.lead != nil {
		g.lead.noteTxn(op, res)
	}
	if res.Txn != nil && res.Txn.Alarm != "" {
		a.logger.Error("a rule of the commit protocol is broken", "rule", res.Txn.Alarm, "partition", g.id,
			"attempt", res.Txn.Attempt, "index", e.GetIndex())
	}
	if asked {
		r := result{g: g, op: op, term: e.GetTerm(), res: res.Clone()} // later commands of this batch reuse the memory
		if !ours {
			r.err = replica.ErrDropped // another leader's entry took the op's place
		}
		d.results = append(d.results, r)
	}
	if res.Lease != nil {
		for i := range res.Lease.Events {
			d.results = append(d.results, result{g: g, event: &res.Lease.Events[i], term: e.GetTerm()})
		}
	}
}

// commit commits the batch, and records its changes for watchers. It returns nil if the batch is empty or has failed. The caller
// resets what it returns before the next entry.
func (a *applier) commit() (*applied, error) {
	if a.batch.Empty() {
		return nil, nil
	}
	if a.changeLog != nil {
		a.changes = takeChanges(a.changes[:0], a.applied.touched)
		a.changeLog.Write(a.changes)
	}
	if err := a.commitToEngine(); err != nil {
		return nil, fmt.Errorf("commit applied entries: %w", err)
	}
	if len(a.changes) > 0 {
		a.changeLog.Publish()
	}
	return &a.applied, nil
}

// commitToEngine counts a batch as background work if most of it is from purges. A follower cannot pause those, but its engine then makes
// no commit wait for their merges.
func (a *applier) commitToEngine() error {
	if 2*a.applied.purgeBytes > a.batch.Size() {
		return a.background.write(false, a.batch.Commit)
	}
	return a.batch.Commit()
}

// fail ends the ops of a failed batch. It may or may not be durable.
func (a *applier) fail() {
	a.batch.Discard()
	for i := range a.applied.results {
		a.applied.results[i].giveUp()
	}
	a.applied.reset()
}

// abandon ends the ops of a group whose state machine has failed. storage.Batch has dropped all its entries since the last commit,
// and the applier can go on with the other groups. The group's state machine must not be used again.
func (a *applier) abandon(g *group) {
	d := &a.applied
	d.touched, d.replaced = without(d.touched, g), without(d.replaced, g)
	d.results = slices.DeleteFunc(d.results, func(r result) bool {
		if r.g == g {
			r.giveUp()
		}
		return r.g == g
	})
	d.metaChanged = d.metaChanged && g.id != ring.MetaPartition
}

// result is the result of an op or, if op is nil, an event for a client that waits for a lock.
type result struct {
	g     *group
	op    *Op
	event *command.LeaseEvent
	term  uint64 // of the entry
	res   command.Result
	err   error
}

// giveUp ends the op of an entry that is committed in the log, but perhaps not in the engine. Pending acquisitions end with their
// leader.
func (r *result) giveUp() {
	if r.op != nil {
		r.g.finish(r.op, cmp.Or(r.err, replica.ErrOutcomeUnknown))
	}
}

// deliver passes a result to its client. A write that had no effect because of a lock returns to the lock queue, and an
// acquisition that must wait for the holder stays pending.
func (r *result) deliver() {
	switch {
	case r.op == nil:
		if r.g.lead != nil {
			r.g.lead.answerWaiter(r.event, r.term)
		}
		return
	case r.err != nil:
	case r.res.Status == command.StatusRestoring:
		r.err = ErrRestoring
	case r.res.Status == command.StatusSuspended:
		r.err = ErrSuspended
	case r.res.Status == command.StatusEpoch:
		if r.g.lead != nil && r.g.part.Suspended() {
			r.g.lead.endWaits(ErrSuspended) // otherwise the expiry of a lock would grant it
		}
	case r.res.Status == command.StatusBlocked:
		r.g.requeue(r.op)
		return
	case isQueued(r.op, &r.res):
		r.g.waitForLease(r.op, r.term)
		return
	default:
		r.g.noteGranted(r.op, &r.res, r.term)
	}
	r.op.Result = r.res
	r.g.finish(r.op, r.err)
}
