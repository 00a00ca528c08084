package worker

import (
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/lockqueue"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/locktable"
)

// The leader delays requests that would meet a lock. lockqueue.Queue decides, and this file carries the decisions out:
//
//   - A put or delete waits. If it was proposed and still met a lock, it had no effect and waits again.
//   - A transaction in one partition waits. At its deadline it is proposed as refused.
//   - The entry of a last agent does the same. It is also refused if it may deadlock, or when a holder that blocks it is stuck (checkInDoubt).
//   - A prepare waits, or is proposed as refused if waiting could deadlock.
//   - A read waits until no transaction holds its keys exclusively.
//   - An expiry that locks have deferred waits like a delete (queueExpiries).
//
// Safety does not depend on the queue. The state machine checks the locks again when it applies a command (rule R5 of
// txn/PROTOCOL.md), and applyDecision does so for a read.

var _ lockqueue.RangeHolders = (*locktable.Table)(nil)

// admitPlain takes a write that belongs to no transaction.
func (l *leader) admitPlain(op *Op, h *command.Header) {
	op.queueEntry = l.newQueueEntry(op, h)
	op.queueEntry.Kind = lockqueue.Plain
	l.submit(op, h)
}

// admitTxn takes a prepare or a transaction in one partition. If the same attempt waits already, both get one answer. An
// earlier attempt that still waits is withdrawn.
func (l *leader) admitTxn(op *Op, h *command.Header) {
	if earlier := l.lockQueue.PrepareOf(h.ID); earlier != nil && earlier.Attempt == h.Attempt {
		earlier.Deadline = max(earlier.Deadline, l.deadline(op))
		if first, ok := earlier.Owner.(*Op); !ok || !first.attach(op) {
			op.finish(replica.ErrDropped)
		}
		return
	}
	l.withdraw(h.ID, h.Attempt-1)
	r := l.newQueueEntry(op, h)
	r.Kind = lockqueue.Prepare
	if h.Kind == command.KindSingle {
		r.Kind = lockqueue.Plain
	}
	op.queueEntry = r
	if r.LastAgent && !r.Ordered && l.mayDeadlock(r) {
		l.noteConflict(op)
		l.applyDecision(lockqueue.Decision{Request: r, Verdict: lockqueue.Deny})
		return
	}
	l.submit(op, h)
}

// mayDeadlock reports whether a last agent would wait for a transaction that shares a participant of a higher partition with it. The last
// agent's transaction has its locks there, and the other one may still need them. That happens when two nodes find different keys hot.
// Transactions in 2pc and 3pc do not count: they always lock a hot key, and mostly have nothing else in common with its last agents.
func (l *leader) mayDeadlock(r *lockqueue.Request) bool {
	var own []ring.PartitionID
	crosses := func(protocol command.Protocol, participants []ring.PartitionID) bool {
		if own == nil {
			_, own = participantsOf(r)
		}
		shared := func(p ring.PartitionID) bool { return p > l.g.id && slices.Contains(own, p) }
		return protocol == command.Auto && slices.ContainsFunc(participants, shared)
	}
	return l.lockQueue.WaitsFor(r, l.g.part.Locks(), func(holder *command.InDoubtTxn, prepare *lockqueue.Request) bool {
		if holder != nil {
			return crosses(holder.Protocol, holder.Participants)
		}
		return crosses(participantsOf(prepare))
	})
}

// participantsOf returns the protocol and the participants of a transaction's request.
func participantsOf(r *lockqueue.Request) (command.Protocol, []ring.PartitionID) {
	if op, ok := r.Owner.(*Op); ok {
		if c, err := command.Decode(op.Data); err == nil && c.Txn != nil && c.Txn.Prepare != nil {
			return c.Txn.Prepare.Protocol, c.Txn.Prepare.Participants
		}
	}
	return 0, nil
}

// newQueueEntry returns the request for the lock queue.
func (l *leader) newQueueEntry(op *Op, h *command.Header) *lockqueue.Request {
	r := &lockqueue.Request{
		Txn: h.ID, Attempt: h.Attempt, Age: h.StartTS, Ordered: h.Ordered, LastAgent: h.LastAgent,
		Deadline: l.deadline(op), Bytes: len(op.Data), Owner: op,
	}
	ranges := false
	// The state machine refuses commands that do not decode, so the error can be ignored here.
	_, _ = command.Inspect(op.Data, func(space command.LockSpace, key []byte, exclusive bool) {
		if space == command.RangeSpace {
			ranges = true
			return
		}
		r.Locks = append(r.Locks, lockqueue.Lock{Space: space, Key: key, Exclusive: exclusive, NoWait: space == command.IdempotencySpace})
	})
	if ranges {
		l.hadRange = true
		r.Locks = append(r.Locks, lockqueue.RangeLocks(op.Data)...)
	}
	r.Locks = lockqueue.Merge(r.Locks)
	return r
}

// submit puts the request of op into the lock queue.
func (l *leader) submit(op *Op, h *command.Header) {
	r := op.queueEntry
	v := l.lockQueue.Submit(r, l.g.part.Locks())
	if v == lockqueue.Wait || v == lockqueue.Deny {
		l.noteConflict(op)
	}
	switch v {
	case lockqueue.Wait:
		if len(l.inDoubt) > 0 {
			l.lockQueue.StepAside(r, l.g.part.Locks(), l.stuck) // nobody is behind it yet
		}
		if r.HeldAttempt != 0 && r.HeldAttempt < r.Attempt {
			l.abortAttempt(r, h.Primary)
		}
	case lockqueue.ProposeRefused:
		l.propose(op)
	default:
		l.applyDecision(lockqueue.Decision{Request: r, Verdict: v})
	}
}

// abortAttempt aborts an earlier attempt of r's transaction that still holds locks here, since requests ahead of r may wait for
// them. The earlier attempt is dead: its coordinator has started another (R1).
func (l *leader) abortAttempt(r *lockqueue.Request, primary ring.PartitionID) {
	l.proposeMaintenance(&command.Command{
		Kind: command.KindAbort, Clock: l.g.clockNow(), Txn: &command.Txn{ID: r.Txn, Attempt: r.HeldAttempt, Primary: primary},
	})
}

// applyDecision proposes, answers or refuses a request as the lock queue has decided. A refused prepare is proposed as refused:
// only a vote in the log counts (R3).
func (l *leader) applyDecision(d lockqueue.Decision) {
	op, ok := d.Request.Owner.(*Op)
	if ok {
		l.noteConflictEnd(op)
	}
	switch {
	case !ok:
		l.endExpiry(d)
	case op.Kind == Read && d.Verdict == lockqueue.Grant:
		if l.g.locked(op) { // the queue has just looked at the same lock table
			panic(l.g.broken("the lock queue grants a read of a locked key"))
		}
		l.grantRead(op)
	case op.Kind == Write && d.Verdict == lockqueue.Grant:
		l.propose(op)
	case op.Kind == Write && !d.Request.Txn.IsZero():
		command.SetRejectReason(op.Data, command.ReasonConflict)
		l.propose(op)
	default:
		l.g.finish(op, op.lockedError())
	}
}

// withdrawAborted removes a waiting prepare whose transaction is being aborted or recovered. The command just proposed leaves a
// record, from which the prepare is answered.
func (l *leader) withdrawAborted(h *command.Header) {
	switch h.Kind {
	case command.KindAbort:
		l.withdraw(h.ID, h.Attempt)
	case command.KindRefuse, command.KindInquire, command.KindPropose:
		l.withdraw(h.ID, command.Sealed)
	}
}

func (l *leader) withdraw(t command.TxnID, a command.Attempt) {
	if l.lockQueue.Waiting() == 0 {
		return
	}
	ds := l.lockQueue.Withdraw(t, a, l.shared.decisions[:0])
	l.applyDecisions(ds)
	if len(ds) > 0 {
		l.recheckQueue()
	}
}

// noteTxn updates the lock queue after a transaction command. The state machine now has the locks that the queue had granted. A
// YES vote that the queue did not grant comes from an earlier leader.
func (l *leader) noteTxn(op *Op, res *command.Result) {
	granted := op != nil && op.queueEntry != nil && l.lockQueue.Release(op.queueEntry)
	if res.Txn.Kind == command.ReplyYes && !granted {
		l.lockQueue.UnexpectedHolder()
	}
}

// recheckQueue proposes requests that no longer have to wait.
func (l *leader) recheckQueue() {
	if l.lockQueue.Waiting() > 0 {
		l.applyDecisions(l.lockQueue.Recheck(l.g.part.Locks(), l.shared.decisions[:0]))
	}
}

func (l *leader) applyDecisions(ds []lockqueue.Decision) {
	l.shared.decisions = ds
	for _, d := range ds {
		l.applyDecision(d)
	}
	clear(l.shared.decisions)
}

// expireQueued ends requests that have waited until their deadline.
func (l *leader) expireQueued() {
	if l.lockQueue.Waiting() == 0 {
		return
	}
	if ds := l.lockQueue.Expire(l.now, l.shared.decisions[:0]); len(ds) > 0 {
		l.applyDecisions(ds)
		l.recheckQueue()
	}
}

// requeue returns a write to the lock queue that had no effect because a transaction held the key. It may only be proposed
// again now that this result is applied (R5). The log still refers to the old data, so the worker stamps a copy.
func (g *group) requeue(op *Op) {
	if g.lead == nil {
		op.finish(g.notLeader())
		return
	}
	op.Data = slices.Clone(op.Data)
	op.Result = command.Result{}
	h, err := command.Inspect(op.Data, nil)
	if err != nil {
		op.finish(replica.ErrDropped)
		return
	}
	g.lead.admitPlain(op, &h)
}
