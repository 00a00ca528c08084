package worker

import (
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// apply applies the committed entries of the pass. It uses one engine batch, or several if they do not fit.
func (w *Worker) apply() (err error) {
	defer func() {
		if err != nil {
			w.applier.fail()
		}
	}()
	for i := range w.pass {
		r := &w.pass[i]
		// The engine is not synced, so the log must be able to repeat each entry. It can, since this pass or an earlier one has persisted it.
		if n := len(r.rd.Committed); n > 0 && r.rd.Committed[n-1].GetIndex() > w.cfg.Log.LastIndex(r.g.id) {
			return r.g.broken("entry %d is to be applied before it is in the log", r.rd.Committed[n-1].GetIndex())
		}
		for _, e := range r.rd.Committed {
			if err := w.applyEntry(r.g, e); err != nil {
				return err
			}
		}
	}
	return w.commitBatch()
}

// applyEntry applies an entry within the present batch. It commits the batch first if the entry does not fit. An entry that
// needs damaged data halts its replica.
func (w *Worker) applyEntry(g *group, e *raftpb.Entry) error {
	switch g.skipped.note(e); {
	case g.halted():
		return g.rep.Skip(e)
	case isGiveUp(e):
		return w.applyGiveUp(g, e)
	}
	return w.applyNext(g, e)
}

// applyNext is applyEntry for a replica that is not halted.
func (w *Worker) applyNext(g *group, e *raftpb.Entry) error {
	// raft hands out each entry once and in order. A replica that skips some is halted until it restarts from a snapshot, and one whose
	// state is being replaced is halted or takes no part in passes.
	if e.GetIndex() != g.rep.AppliedIndex()+1 || g.installing() {
		return g.broken("entry %d is to be applied after %d (installing: %t)", e.GetIndex(), g.rep.AppliedIndex(), g.installing())
	}
	expired := g.part.Expirations()
	keys, restoring := g.part.Meta().Keys, g.part.Restoring()
	res, err := w.applier.apply(g, e)
	if errors.Is(err, storage.ErrBatchFull) {
		if err := w.commitBatch(); err != nil {
			return err
		}
		res, err = w.applier.apply(g, e)
	}
	if err != nil {
		w.applier.abandon(g)
		if !errors.Is(err, engine.ErrCorrupt) {
			return err
		}
		g.halt()
		w.cfg.reportDamage(g.id, err)
		return nil
	}
	if g.lead != nil {
		w.janitor.expired += g.part.Expirations() - expired
		w.janitor.noteApplied(g.lead, &res)
		w.janitor.purger.noteApplied(&res, keys, g.part.Meta().Keys)
	}
	w.applier.collect(g, e, &res)
	switch res.Status {
	case command.StatusRestored:
		w.applier.noteRestoreStep(g, keys, restoring)
	case command.StatusChecked: // the batch must end with the entry that asks for a hash of the state
		if err = w.commitBatch(); err == nil && w.cfg.OnCheck != nil {
			w.cfg.OnCheck(g.id, e.GetIndex())
		}
	}
	return err
}

// commitBatch makes the batch visible, and then delivers the results. Their entries are durable on a majority. A new raft
// configuration must be durable here before it is used: a node that forgot it could be elected by the members of the old one.
func (w *Worker) commitBatch() error {
	done, err := w.applier.commit()
	if done == nil {
		return err
	}
	for _, g := range done.replaced { // the changes of a restore are not kept for watchers, so their cursors become too old
		g.pauseChangeLog()
		g.startChangeLog()
	}
	w.disk.sync.dirty = true
	if done.confChanged {
		if err := w.Sync(); err != nil {
			return err
		}
	}
	if w.cfg.Now != nil && w.cfg.OnApply != nil {
		w.cfg.OnApply(w.cfg.Now() - done.startTime)
	}
	for _, g := range done.touched {
		g.clock.observe(g.part.Meta().Clock, w.now)
		g.part.Committed()
	}
	if done.modeChanged {
		w.updateMode()
	}
	for i := range done.results {
		r := &done.results[i]
		if r.op != nil {
			w.leaders.recordLatency(w.now - r.op.proposedAt)
		}
		r.deliver()
	}
	metaChanged := done.metaChanged
	done.reset()
	if metaChanged {
		return w.readState()
	}
	return nil
}
