package worker

import (
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/storage/command"
)

// admit takes a write to a group that this node leads.
func (w *Worker) admit(g *group, op *Op) {
	if command.LevelOf(op.Data) > w.Level() {
		op.finish(replica.ErrDropped) // the client retries, and the level may rise meanwhile
		return
	}
	h, err := command.Inspect(op.Data, nil)
	plain := isPlain(h.Kind)
	if g.part.Restoring() && startsWork(h.Kind) {
		op.finish(ErrRestoring)
		return
	}
	if err := w.verifyKeys(g, op.Data); err != nil {
		op.finish(err)
		return
	}
	if op.Acquire != nil {
		g.acquires.asked(op.Acquire.Waiter, w.now)
	}
	if err == nil && h.Kind == command.KindCommit {
		w.admitCommit(g, op, h.ID)
		return
	}
	w.proposeDelayed(g)
	switch {
	case plain && g.unlocked(op.Data):
		w.propose(g, op)
	case err != nil || h.RejectReason != command.ReasonNone:
		w.propose(g, op) // the state machine refuses it
	case plain:
		w.admitPlain(g, op, &h)
	case h.Kind == command.KindPrepare || h.Kind == command.KindSingle:
		w.admitTxn(g, op, &h)
	default:
		w.propose(g, op)
		w.withdrawAborted(g, &h)
	}
}

// isPlain reports whether a command belongs to no transaction and comes from a client, so that it may wait for locks.
func isPlain(k command.Kind) bool {
	return k == command.KindPut || k == command.KindDelete ||
		k == command.KindAcquireLease || k == command.KindCancelLease || k == command.KindReleaseLease
}

// unlocked reports whether no lock is in the way of a write. Every put calls it, so it returns at once if the group has no
// locks.
func (g *group) unlocked(data []byte) bool {
	locks := g.part.Locks()
	if g.lockQueue.Idle() && locks.Len() == 0 {
		return true
	}
	free := true
	_, err := command.Inspect(data, func(space command.LockSpace, key []byte, exclusive bool) {
		_, held := locks.Holder(space, key, exclusive, command.TxnID{})
		free = free && !held && !g.lockQueue.Contains(space, key)
	})
	return free && err == nil
}

// propose stamps a command with the partition clock and proposes it, after the end of a hold.
func (w *Worker) propose(g *group, op *Op) {
	if w.delayHeld(g, nil, op) {
		return
	}
	op.proposedAt = w.now
	command.SetClock(op.Data, g.clock.Now(w.now))
	command.UseLevel(op.Data, w.Level())
	if err := g.rep.Propose(op.Data, op); err != nil {
		w.finish(g, op, err)
		return
	}
	w.schedule(g)
}

// finish answers op and releases what the lock queue granted it.
func (w *Worker) finish(g *group, op *Op, err error) {
	if op.queueEntry != nil {
		g.lockQueue.Release(op.queueEntry)
	}
	if !op.commits.IsZero() {
		g.lockQueue.CommitDone(op.commits)
	}
	op.finish(err)
}
