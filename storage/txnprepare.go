package storage

import (
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/locktable"
)

// answerRepeated returns the reply to a prepare that must not be evaluated, because the record has moved on or the incarnation
// is closed. Otherwise it returns nil.
func (a *txnApplier) answerRepeated() (*command.TxnReply, error) {
	switch {
	case a.forgotten, a.superseded(), a.committed(), a.rec != nil && a.rec.attempt == a.t.Attempt:
		r, err := a.replyFromRecord()
		if err == nil && r.Reason == command.ReasonIdempotencyKeyAnswered {
			r.Response, err = a.storedResponse()
		}
		return r, err
	case a.closed:
		if err := a.toNo(command.Sealed, command.ReasonClosed); err != nil {
			return nil, err
		}
		return a.refusal(), nil
	}
	return nil, nil
}

func (a *txnApplier) prepare(level feature.Level) (*command.TxnReply, error) {
	if r, err := a.answerRepeated(); r != nil || err != nil {
		return r, err
	}
	d := a.buf
	d.ranges = d.prepare.HasRanges()
	d.collectLocks()
	no, err := a.admit(d.prepare, d.locks)
	if err != nil || no != nil {
		return a.voteNo(no, err)
	}
	d.read, d.protectedFrom = a.p.reading(a.b), a.p.meta.ProtectedFrom
	if d.prepare.Writes() {
		d.version = a.p.meta.Revision + 1
	}
	if err := d.evalBoth(); err != nil {
		return nil, err
	}
	if d.ranges {
		d.narrow()
	}
	cost := d.cost(len(d.body()), level)
	if d.tooLarge || cost > engine.MaxApplyBytes {
		return a.voteNo(a.voteNoReply(command.ReasonTooLarge), nil)
	}
	if a.crowdedOut(recordCost(0, len(d.body()), 0)) {
		return a.voteNo(a.voteNoReply(command.ReasonConflict), nil)
	}
	r := a.reply(command.ReplyYes)
	r.Vote = &d.vote
	return r, a.toYes(cost)
}

func (a *txnApplier) single(level feature.Level) (*command.TxnReply, error) {
	if r, err := a.answerRepeated(); r != nil || err != nil {
		return r, err
	}
	ev := &a.buf.evaluation
	a.buf.ranges = ev.prepare.HasRanges()
	if a.p.locks.Len() > 0 {
		a.buf.collectLocks() // a single holds no locks, but it must not conflict with those of others
	}
	no, err := a.admit(ev.prepare, a.buf.locks)
	if err != nil || no != nil {
		return a.voteNo(no, err)
	}
	ev.read, ev.version, ev.protectedFrom = a.p.reading(a.b), a.p.meta.Revision+1, a.p.meta.ProtectedFrom
	d, err := ev.evalSingle()
	if err != nil {
		return nil, err
	}
	cost := ev.cost(0, level)
	if ev.tooLarge || cost > engine.MaxApplyBytes {
		return a.voteNo(a.voteNoReply(command.ReasonTooLarge), nil)
	}
	if a.crowdedOut(cost) {
		return a.voteNo(a.voteNoReply(command.ReasonConflict), nil)
	}
	if ev.changesKeys(d) {
		a.p.meta.Revision = ev.version
	}
	rec := a.record()
	a.release()
	rec.protocol = ev.prepare.Protocol
	r := a.reply(command.ReplyCommitted)
	r.Decision, r.Vote = d, &ev.vote
	response := a.completeResponse(ev, d, cost)
	if response != nil {
		r.Reason = command.ReasonIdempotencyKeyAnswered
	}
	return r, a.toCommitted(ev, d, a.p.meta.Clock, response)
}

// completeResponse returns the response whose beginning a single has brought. It returns nil if there is none, or if the response is too
// long for the record of the idempotency key or for the batch. A Commit then brings it. cost is that of the single without it.
func (a *txnApplier) completeResponse(ev *evaluation, d command.Decision, cost int) []byte {
	if len(a.t.Response) == 0 || a.overdueCost+cost+responseCost(maxInlineBody) > engine.MaxApplyBytes {
		return nil
	}
	response := append(make([]byte, 0, 128), a.t.Response...)
	response = command.AppendVote(append(response, byte(d)), new(ev.voteFor(d)))
	if len(response) > maxInlineBody {
		return nil
	}
	return response
}

// admit makes the keys of a Prepare ready for its evaluation, or returns a refusal.
func (a *txnApplier) admit(prepare *command.Prepare, locks []locktable.Lock) (*command.TxnReply, error) {
	if no, err := a.objection(prepare, locks); no != nil || err != nil {
		return no, err
	}
	return a.expireOverdue(prepare)
}

// objection returns why the Prepare cannot be prepared, nil if it can.
func (a *txnApplier) objection(prepare *command.Prepare, locks []locktable.Lock) (*command.TxnReply, error) {
	switch {
	case a.p.meta.Restore.Loading:
		return a.voteNoReply(command.ReasonConflict), nil // the leader refuses the next attempt
	case a.p.Suspended():
		return a.voteNoReply(command.ReasonSuspended), nil
	case prepare.RejectReason != command.ReasonNone:
		return a.voteNoReply(prepare.RejectReason), nil
	case !prepare.BelongsTo(a.p.ringOf(prepare.Partitions), a.p.id):
		return a.voteNoReply(command.ReasonWrongPartition), nil
	}
	if prepare.IdempotencyKey != nil {
		if no, err := a.idempotencyObjection(prepare.IdempotencyKey); no != nil || err != nil {
			return no, err
		}
	}
	if holder := a.p.locks.Conflict(locks, a.t.ID); holder != nil {
		no := a.voteNoReply(command.ReasonConflict)
		no.Holder = holder
		return no, nil
	}
	return nil, nil
}

func (a *txnApplier) voteNoReply(why command.Reason) *command.TxnReply {
	r := a.reply(command.ReplyNo)
	r.Reason = why
	return r
}

// voteNo stores a refusal, which makes it a vote (R3).
func (a *txnApplier) voteNo(no *command.TxnReply, err error) (*command.TxnReply, error) {
	if err != nil {
		return nil, err
	}
	return no, a.toNo(a.t.Attempt, no.Reason)
}

// ringOf returns the ring with so many partitions, nil if that is invalid. It caches the last one.
func (p *Partition) ringOf(partitions uint32) *ring.Ring {
	if p.ring == nil || p.ring.Partitions() != int(partitions) {
		p.ring, _ = ring.New(int(partitions))
	}
	return p.ring
}
