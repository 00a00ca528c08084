package worker

import (
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// admit takes a write to a group that this node leads.
func (l *leader) admit(op *Op) {
	if len(op.Data) == 0 { // from a malformed message; only raft's own entries are empty, and replica.Propose relies on that
		op.finish(replica.ErrDropped)
		return
	}
	if !l.delayPaced(op) {
		l.admitNow(op)
	}
}

// admitNow is admit for a write that waits for no copy.
func (l *leader) admitNow(op *Op) {
	if command.LevelOf(op.Data) > l.g.level() {
		op.finish(replica.ErrDropped) // the client retries, and the level may rise meanwhile
		return
	}
	l.protect(op.Data) // before it is verified, since it may then read more
	h, err := command.Inspect(op.Data, nil)
	plain := isPlain(h.Kind)
	if l.g.part.Restoring() && startsWork(h.Kind) && l.g.rep.Serving() { // a new leader may have yet to apply the end
		op.finish(ErrRestoring)
		return
	}
	if err := l.g.verifyCommand(op.Data); err != nil {
		op.finish(err)
		return
	}
	if op.Acquire != nil {
		l.acquires.asked(op.Acquire.Waiter, l.now)
	}
	if err == nil && h.Kind == command.KindCommit {
		l.admitCommit(op, h.ID)
		return
	}
	l.proposeDelayed()
	switch {
	case err == nil && l.delayReserved(op, &h):
	case plain && l.unlocked(op.Data):
		l.propose(op)
	case err != nil || h.RejectReason != command.ReasonNone:
		l.propose(op) // the state machine refuses it
	case plain:
		l.admitPlain(op, &h)
	case h.Kind == command.KindPrepare || h.Kind == command.KindSingle:
		l.admitTxn(op, &h)
	default:
		l.propose(op)
		l.withdrawAborted(&h)
	}
}

// isPlain reports whether a command belongs to no transaction and comes from a client, so that it may wait for locks.
func isPlain(k command.Kind) bool {
	return k == command.KindPut || k == command.KindDelete ||
		k == command.KindAcquireLease || k == command.KindCancelLease || k == command.KindReleaseLease
}

// unlocked reports whether no lock is in the way of a write. Every put calls it, so it returns at once if the group has no
// locks.
func (l *leader) unlocked(data []byte) bool {
	locks := l.g.part.Locks()
	if l.lockQueue.Idle() && locks.Len() == 0 {
		return true
	}
	free := true
	_, err := command.Inspect(data, func(space command.LockSpace, key []byte, exclusive bool) {
		_, held := locks.Holder(space, key, exclusive, command.TxnID{})
		free = free && !held && !l.lockQueue.Contains(space, key)
	})
	return free && err == nil
}

// propose stamps a command with the partition clock and proposes it, after the end of a hold or a freeze.
func (l *leader) propose(op *Op) {
	if l.shared.stopping {
		l.g.finish(op, replica.ErrDropped) // as during the transfer of a leadership: the client retries
		return
	}
	if l.delayHeld(nil, op) || l.delayFrozen(op.Data, op) {
		return
	}
	op.proposedAt = l.now
	command.SetClock(op.Data, l.g.clockNow())
	command.UseLevel(op.Data)
	l.protect(op.Data) // the level may have risen while it waited
	if err := l.g.rep.Propose(op.Data, op); err != nil {
		l.g.finish(op, err)
		return
	}
	l.g.schedule()
}

// protect makes a write respect protected keys, if the feature level allows it. The metadata partition has none.
func (l *leader) protect(data []byte) {
	if l.g.id != ring.MetaPartition && l.g.level() >= feature.ProtectedKeys {
		command.Protect(data)
	}
}

// proposeMaintenance proposes a command whose result no client awaits. It reports whether the replica took it.
func (l *leader) proposeMaintenance(c *command.Command) bool {
	data := command.Append(nil, c)
	verified := c.Kind == command.KindAbort || // it must release its locks in any case
		c.Kind == command.KindExpireLeases && l.proposed.expireLeases.pending > 0 // with the first one of its round
	if !verified && l.g.verifyCommand(data) != nil {
		return false
	}
	return l.proposeOrDelay(data)
}

func (l *leader) proposeOrDelay(data []byte) bool {
	return l.delayHeld(data, nil) || l.delayFrozen(data, nil) || l.proposeData(data)
}

func (l *leader) proposeData(data []byte) bool {
	if l.g.rep.Propose(data, nil) != nil {
		return false
	}
	l.g.schedule()
	return true
}
