package worker

import (
	"time"

	"github.com/ringkv/ringkv/cluster/replication/lockqueue"
	"github.com/ringkv/ringkv/storage/command"
)

// admitRead answers a read after readindex has confirmed it. If a transaction holds a key exclusively, the read waits for the
// outcome: the transaction's client may already know of the new value, so the old one must not be returned (invariant I7).
func (l *leader) admitRead(op *Op) {
	if op.AwaitSpan && len(op.awaited) == 0 {
		op.awaited = heldKeys(l.g.part.Locks(), op.Span)
	}
	if !l.g.locked(op) {
		l.grantRead(op)
		return
	}
	l.proposeDelayed()
	r := &lockqueue.Request{Kind: lockqueue.Read, Deadline: l.deadline(op), Owner: op}
	for _, k := range op.Keys {
		r.Locks = append(r.Locks, lockqueue.Lock{Space: command.ItemSpace, Key: k})
		r.Bytes += len(k)
	}
	for _, k := range op.Names {
		r.Locks = append(r.Locks, lockqueue.Lock{Space: command.LeaseSpace, Key: k})
		r.Bytes += len(k)
	}
	r.Locks = lockqueue.Merge(r.Locks)
	if v := l.lockQueue.Submit(r, l.g.part.Locks()); v != lockqueue.Wait {
		l.applyDecision(lockqueue.Decision{Request: r, Verdict: v})
		return
	}
	// A read after a transaction of the same client usually meets its locks. That is no contention.
	op.Waited = op.Waited || !l.lockQueue.OnlyCommitsHold(r, l.g.part.Locks())
}

// locked reports whether a transaction exclusively holds a key or name that op reads.
func (g *group) locked(op *Op) bool {
	locks := g.part.Locks()
	if locks.Len() == 0 {
		return false
	}
	for _, k := range op.Keys {
		if _, held := locks.ExclusiveHolder(k); held {
			return true
		}
	}
	for _, k := range op.Names {
		if _, held := locks.Holder(command.LeaseSpace, k, false, command.TxnID{}); held {
			return true
		}
	}
	return false
}

// grantRead answers a read. The engine shows exactly the state to which the lock table belongs, since no batch is applied
// meanwhile.
func (l *leader) grantRead(op *Op) {
	if op.awaitNext(l.g.part.Locks()) {
		l.admitRead(op)
		return
	}
	if err := Refusal(l.g.part.Progress().Mode()); err != nil && len(op.Keys)+len(op.Names)+len(op.LeaseName) > 0 {
		op.finish(err)
		return
	}
	op.Clock = l.g.clockNow()
	if op.Span != nil && !op.AwaitSpan {
		op.Locked = l.g.part.Locks().ExclusiveKeys(op.Span.Start, op.Span.End)
		op.LockedRanges = l.g.part.Locks().ExclusiveRanges(op.Span.Start, op.Span.End)
	}
	if op.Exact {
		op.View = l.g.host.cfg.Engine.View()
	}
	var err error
	if op.LeaseName != nil {
		v := l.g.host.cfg.Engine.View()
		op.Lease, err = l.g.part.Leases().Read(v, op.LeaseName, op.Clock)
		v.Close()
	}
	op.finish(err)
}

// deadline returns when op stops waiting for locks.
func (l *leader) deadline(op *Op) time.Duration {
	most := l.now + MaxWait
	if op.Deadline == 0 || op.Deadline > most {
		return most
	}
	return op.Deadline
}
