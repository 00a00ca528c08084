package worker

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// apply applies the committed entries of the pass. It uses one engine batch, or several if they do not fit.
func (w *Worker) apply() error {
	a := &w.applier
	if a.batch == nil {
		a.batch = storage.NewBatch(w.engine)
	}
	for i := range w.pass {
		r := &w.pass[i]
		for _, e := range r.rd.Committed {
			if err := a.add(r.g, e); err != nil {
				a.fail()
				return err
			}
		}
	}
	if err := a.commit(); err != nil {
		a.fail()
		return err
	}
	return nil
}

// applier fills engine batches. Between two batches it only keeps the memory of its slices.
type applier struct {
	w           *Worker
	batch       *storage.Batch
	startTime   time.Duration
	touched     []*group
	results     []result // to deliver once the batch is committed
	restored    []*group // groups with a step of restoring a backup
	metaChanged bool     // the batch changes the metadata partition
	confChanged bool     // the batch contains a raft configuration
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

// fail ends the ops of a failed batch. It may or may not be durable.
func (a *applier) fail() {
	a.batch.Discard()
	for i := range a.results {
		a.giveUp(&a.results[i])
	}
	a.results = nil
}

// giveUp ends the op of an entry that is committed in the log, but perhaps not in the engine.
func (a *applier) giveUp(r *result) {
	if r.op == nil {
		return // pending acquisitions end with their group
	}
	if r.err == nil {
		r.err = replica.ErrOutcomeUnknown
	}
	a.w.finish(r.g, r.op, r.err)
}

// abandon ends the ops of a group whose state machine has failed. storage.Batch has dropped all its entries since the last commit,
// and the applier can go on with the other groups. The group's state machine must not be used again.
func (a *applier) abandon(g *group) {
	isGroup := func(other *group) bool { return other == g }
	a.touched, a.restored = slices.DeleteFunc(a.touched, isGroup), slices.DeleteFunc(a.restored, isGroup)
	a.results = slices.DeleteFunc(a.results, func(r result) bool {
		if r.g == g {
			a.giveUp(&r)
		}
		return r.g == g
	})
	a.metaChanged = a.metaChanged && g.id != ring.MetaPartition
}

// add applies an entry within the present batch. It commits the batch first if the entry does not fit. An entry that
// needs damaged data halts its replica.
func (a *applier) add(g *group, e *raftpb.Entry) error {
	if g.halted() {
		return g.rep.Skip(e)
	}
	res, err := a.applyEntry(g, e)
	if errors.Is(err, storage.ErrBatchFull) {
		if err := a.commit(); err != nil {
			return err
		}
		res, err = a.applyEntry(g, e)
	}
	if err != nil {
		a.abandon(g)
		if !errors.Is(err, engine.ErrCorrupt) {
			return err
		}
		a.w.halt(g)
		a.w.reportDamage(g.id, err)
		return nil
	}
	if n := len(a.touched); n == 0 || a.touched[n-1] != g {
		a.touched = append(a.touched, g)
	}
	tag, ours := g.rep.Applied(e.GetIndex(), e.GetTerm())
	op, asked := tag.(*Op) // otherwise it is maintenance, or another leader's entry
	if res.Txn != nil {
		a.noteTxn(g, op, &res)
	}
	if asked {
		a.answer(g, op, e.GetTerm(), ours, res)
	}
	if res.Lease != nil {
		for i := range res.Lease.Events {
			a.results = append(a.results, result{g: g, event: &res.Lease.Events[i], term: e.GetTerm()})
		}
	}
	if res.Status == command.StatusChecked {
		return a.check(g, e.GetIndex())
	}
	return nil
}

// check commits the batch, so that it ends with the entry that asks for a hash of the state.
func (a *applier) check(g *group, index uint64) error {
	if err := a.commit(); err != nil {
		return err
	}
	if a.w.cfg.OnCheck != nil {
		a.w.cfg.OnCheck(g.id, index)
	}
	return nil
}

// noteTxn updates the lock queue after a transaction command. The state machine now has the locks that the queue had granted. A
// YES vote that the queue did not grant comes from an earlier leader.
func (a *applier) noteTxn(g *group, op *Op, res *command.Result) {
	granted := op != nil && op.queueEntry != nil && g.lockQueue.Release(op.queueEntry)
	if res.Txn.Kind == command.ReplyYes && !granted {
		g.lockQueue.UnexpectedHolder()
	}
	if res.Txn.Alarm != "" {
		a.w.logger.Error("a rule of the commit protocol is broken", "rule", res.Txn.Alarm, "partition", g.id,
			"attempt", res.Txn.Attempt, "index", g.rep.AppliedIndex())
	}
}

// applyEntry applies an entry to the state machine, or a configuration to raft. After storage.ErrBatchFull it has done nothing.
func (a *applier) applyEntry(g *group, e *raftpb.Entry) (command.Result, error) {
	if a.batch.Empty() && a.w.cfg.Now != nil {
		a.startTime = a.w.cfg.Now()
	}
	if e.GetType() != raftpb.EntryNormal {
		if !a.batch.Fits(g.part, nil) {
			return command.Result{}, storage.ErrBatchFull
		}
		a.confChanged = true
		conf, err := g.rep.ApplyConf(e)
		if err != nil {
			return command.Result{}, err
		}
		return command.Result{}, a.batch.SetConf(g.part, e.GetIndex(), e.GetTerm(), conf)
	}
	if level := command.LevelOf(e.GetData()); level > a.w.Level() {
		return command.Result{}, &EarlyCommandError{Partition: g.id, Index: e.GetIndex(), Level: level, Cluster: a.w.Level()}
	}
	before := g.part.Expirations()
	res, err := a.batch.Apply(g.part, e.GetIndex(), e.GetTerm(), e.GetData())
	if err != nil {
		return res, err
	}
	if g.rep.Leading() {
		a.w.expired += g.part.Expirations() - before
	}
	switch res.Status {
	case command.StatusRestored:
		a.w.restoring.Store(true) // before readers can see a part of the backup
		a.restored = append(a.restored, g)
	case command.StatusExpired:
		a.w.noteExpired(g)
	case command.StatusPurged:
		a.w.notePurged(g)
	}
	g.proposed.gcTxns = g.proposed.gcTxns && res.Status != command.StatusCollected
	if res.Lease != nil && res.Lease.Kind == command.LeasesExpired {
		a.w.noteLeasesExpired(g, res.Count)
	}
	a.metaChanged = a.metaChanged || g.id == ring.MetaPartition && len(e.GetData()) > 0
	return res, nil
}

// answer keeps the result of op until the batch is committed. ours is false if another leader's entry took the op's place.
func (a *applier) answer(g *group, op *Op, term uint64, ours bool, res command.Result) {
	r := result{g: g, op: op, term: term, res: res.Clone()} // later commands of this batch reuse the memory
	if !ours {
		r.err = replica.ErrDropped
	}
	a.results = append(a.results, r)
}

// commit makes the batch visible, and then delivers the results. Their entries are durable on a majority. A new raft
// configuration must be durable here before it is used: a node that forgot it could be elected by the members of the old one.
func (a *applier) commit() error {
	if a.batch.Empty() {
		return nil
	}
	a.writeChanges()
	if err := a.batch.Commit(); err != nil {
		return fmt.Errorf("commit applied entries: %w", err)
	}
	a.publishChanges()
	if len(a.restored) > 0 {
		a.w.noteRestored(a.restored)
		a.restored = reuse(a.restored)
	}
	a.w.sync.dirty = true
	if a.confChanged {
		a.confChanged = false
		if err := a.w.syncEngine(); err != nil {
			return err
		}
	}
	if a.w.cfg.Now != nil && a.w.cfg.OnApply != nil {
		a.w.cfg.OnApply(a.w.cfg.Now() - a.startTime)
	}
	for _, g := range a.touched {
		g.clock.observe(g.part.Meta().Clock, a.w.now)
		g.part.Committed()
	}
	for i := range a.results {
		a.deliver(&a.results[i])
	}
	clear(a.results)
	a.touched, a.results = reuse(a.touched), a.results[:0]
	if a.metaChanged {
		a.metaChanged = false
		return a.w.readState()
	}
	return nil
}

// deliver passes a result to its client. A write that had no effect because of a lock returns to the lock queue, and an
// acquisition that must wait for the holder stays pending.
func (a *applier) deliver(r *result) {
	if r.op == nil {
		a.w.answerWaiter(r.g, r.event, r.term)
		return
	}
	a.w.recordLatency(r.op)
	if r.err == nil && r.res.Status == command.StatusRestoring {
		r.err = ErrRestoring
	}
	if r.err == nil && r.res.Status == command.StatusBlocked {
		a.w.requeue(r.g, r.op)
		return
	}
	if r.err == nil && isQueued(r.op, &r.res) {
		a.w.waitForLease(r.g, r.op, r.term)
		return
	}
	if r.err == nil {
		a.w.noteGranted(r.g, r.op, &r.res, r.term)
	}
	r.op.Result = r.res
	a.w.finish(r.g, r.op, r.err)
}
