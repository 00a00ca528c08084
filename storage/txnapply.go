package storage

import (
	"slices"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// The invariants whose violation is reported.
const (
	alarmI1 = "I1" // two attempts of a transaction commit
	alarmI2 = "I2" // a commit or an abort contradicts the record
	alarmI9 = "I9" // a watermark passes a YES
)

// txnApplier applies one command about a transaction. Its methods are the rows of the table in section 2 of the protocol, one
// for each command. The first matching guard wins.
type txnApplier struct {
	p         *Partition
	b         engine.Batch
	t         *command.Txn
	buf       *prepareBuf // of the command's Prepare, nil if it has none
	rec       *txnRecord  // nil if the transaction is ABSENT or forgotten (GONE)
	forgotten bool
	closed    bool // its incarnation is closed: ABSENT counts as NO(∞)

	clock       command.Millis // of the command; the partition clock may be ahead of it
	overdueCost int            // upper bound of what expireOverdue has added to the batch
}

// applyTxn applies a command about a transaction.
func (p *Partition) applyTxn(b engine.Batch, c *command.Command, buf *prepareBuf) (command.Result, error) {
	t := c.Txn
	passesYes, err := p.raiseWatermark(b, t.ID, t.Watermark)
	if err != nil {
		return command.Result{}, err
	}
	reply, err := p.dispatchTxn(b, c, buf)
	if err != nil {
		return command.Result{}, err
	}
	if passesYes && reply.Alarm == "" {
		reply.Alarm = alarmI9
	}
	if reply.Alarm != "" {
		p.alarms++
	}
	if err := p.expireDeferred(b); err != nil {
		return command.Result{}, err
	}
	n := p.txns.node(t.ID.Node)
	if err := p.gcRecords(newBudget(b, gcPerEntry, gcBytesPerEntry), n, n.incarnation(t.ID.Incarnation)); err != nil {
		return command.Result{}, err
	}
	res := command.Result{Status: command.StatusTxn, Txn: reply}
	if buf != nil {
		res.Examined = uint32(min(buf.touched, engine.MaxApplyBytes))
	}
	return res, nil
}

func (p *Partition) dispatchTxn(b engine.Batch, c *command.Command, buf *prepareBuf) (*command.TxnReply, error) {
	switch c.Kind {
	case command.KindWatermark:
		return &command.TxnReply{Kind: command.ReplyAck}, nil
	case command.KindClose:
		return p.close(b, c.Txn)
	case command.KindForget:
		return p.forget(b, c.Txn)
	}
	a := txnApplier{p: p, b: b, t: c.Txn, buf: buf, clock: c.Clock}
	a.find()
	switch c.Kind {
	case command.KindPrepare:
		return a.prepare(c.Level)
	case command.KindSingle:
		return a.single(c.Level)
	case command.KindRefuse:
		return a.refuse()
	case command.KindDecide:
		return a.decide()
	case command.KindPropose:
		return a.propose()
	case command.KindInquire:
		return a.inquire()
	case command.KindCommit:
		return a.commit()
	}
	return a.abort()
}

// find looks up the record, and whether the transaction is forgotten or closed.
func (a *txnApplier) find() {
	t := a.t
	n := a.p.txns.node(t.ID.Node)
	if n == nil {
		return
	}
	a.closed = t.ID.Incarnation < n.closed
	i := n.incarnation(t.ID.Incarnation)
	a.rec = i.record(t.ID.Seq)
	gone := t.ID.Incarnation < n.forgotten || i != nil && t.ID.Seq < i.watermark
	if gone && (a.rec == nil || a.rec.final()) {
		a.rec, a.forgotten = nil, true // a YES stays a YES even if the watermark has passed it
	}
}

// sealed reports whether no attempt will ever be prepared here.
func (a *txnApplier) sealed() bool {
	if a.rec == nil {
		return a.closed && !a.forgotten
	}
	return a.rec.attempt == command.Sealed
}

// superseded reports whether the record is sealed, or of a later attempt than the command's.
func (a *txnApplier) superseded() bool {
	return a.sealed() || a.rec != nil && a.rec.attempt > a.t.Attempt
}

// isIn reports whether the record is in state s, for the command's attempt.
func (a *txnApplier) isIn(s command.TxnState) bool {
	return a.rec != nil && a.rec.state == s && a.rec.attempt == a.t.Attempt
}

// committed reports whether the record is COMMITTED, for any attempt.
func (a *txnApplier) committed() bool { return a.rec != nil && a.rec.state == command.TxnCommitted }

// replyFromRecord returns the reply that describes the record: "about(a)" in the protocol's table. A commit of a lower attempt
// than the command's violates I1.
func (a *txnApplier) replyFromRecord() (*command.TxnReply, error) {
	switch {
	case a.forgotten:
		return a.reply(command.ReplyForgotten), nil
	case a.superseded():
		return a.refusal(), nil
	case a.rec == nil:
		return a.reply(command.ReplyAbsent), nil
	case a.rec.state == command.TxnNo:
		return a.setReply(command.TxnReply{Kind: command.ReplyNo, Attempt: a.rec.attempt, Reason: a.rec.reason}), nil
	case a.rec.state == command.TxnYes:
		r := a.setReply(command.TxnReply{Kind: command.ReplyYes, Attempt: a.rec.attempt})
		return r, a.addVote(r)
	}
	r := a.setReply(command.TxnReply{Kind: command.ReplyCommitted, Attempt: a.rec.attempt, Decision: a.rec.decision})
	if a.rec.attempt < a.t.Attempt {
		r.Alarm = alarmI1
	}
	return r, a.addVote(r)
}

func (a *txnApplier) reply(k command.ReplyKind) *command.TxnReply {
	return a.setReply(command.TxnReply{Kind: k, Attempt: a.t.Attempt})
}

// setReply makes r the reply, in place of an earlier one.
func (a *txnApplier) setReply(r command.TxnReply) *command.TxnReply {
	a.p.reply = r
	return &a.p.reply
}

// refusal returns a no for the command's attempt, from a record that is sealed, NO, or of a later attempt.
func (a *txnApplier) refusal() *command.TxnReply {
	r := a.reply(command.ReplyNo)
	r.Sealed = a.sealed()
	r.Superseded = !r.Sealed && a.rec.attempt > a.t.Attempt
	switch {
	case a.rec == nil:
		r.Reason = command.ReasonClosed
	case !r.Superseded:
		r.Reason = a.rec.reason
	}
	return r
}

// alarm returns the reply to a command that was not applied because it violates an invariant.
func (a *txnApplier) alarm(name string) *command.TxnReply {
	r := a.reply(command.ReplyAlarm)
	r.Alarm = name
	return r
}

// addVote adds the vote of a YES, or what is stored of it after the commit.
func (a *txnApplier) addVote(r *command.TxnReply) error {
	if a.rec.state == command.TxnCommitted {
		body, err := readBody(a.b, a.p.id, a.rec)
		if err != nil {
			return err
		}
		r.Vote, err = decodeTxnVote(a.rec.id, slices.Clone(body))
		return err
	}
	ev, err := a.p.evaluationOf(a.b, a.rec)
	if err != nil {
		return err
	}
	r.Vote = &ev.vote
	return nil
}
