package storage

import (
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// refuse applies a recovery's request that the transaction must not commit. A participant that has voted YES is bound and
// ignores it.
func (a *txnApplier) refuse() (*command.TxnReply, error) {
	switch {
	case a.forgotten, a.superseded(), a.committed(), a.isIn(command.TxnYes) && !a.isDecisionRecord():
		return a.replyFromRecord()
	}
	if err := a.toNo(command.Sealed, command.ReasonRefused); err != nil {
		return nil, err
	}
	return a.refusal(), nil
}

// isDecisionRecord reports whether the commit of this record decides the transaction: that of the primary in 2pc.
func (a *txnApplier) isDecisionRecord() bool {
	return a.rec.protocol == command.TwoPhase && a.rec.primary == a.p.id
}

// decide commits the primary of a 2pc, which makes its record the decision record.
func (a *txnApplier) decide() (*command.TxnReply, error) {
	if !a.isIn(command.TxnYes) || !a.isDecisionRecord() {
		return a.replyFromRecord()
	}
	if done, err := a.execute(); !done || err != nil {
		return a.alarm(alarmI2), err
	}
	return a.replyFromRecord()
}

// propose accepts a decision in 3pc: the coordinator's pre-commit with the zero ballot, or that of a recovery.
func (a *txnApplier) propose() (*command.TxnReply, error) {
	if !a.isIn(command.TxnYes) {
		return a.refuse()
	}
	if a.rec.protocol != command.ThreePhase {
		return a.replyFromRecord()
	}
	acc := &a.rec.acceptor
	if acc.promised.Compare(a.t.Ballot) > 0 {
		return a.nack(), nil
	}
	*acc = acceptor{promised: a.t.Ballot, acceptedAt: a.t.Ballot, accepted: a.t.Decision}
	r := a.reply(command.ReplyAccepted)
	r.Ballot = a.t.Ballot
	return r, a.p.rewriteRecord(a.b, a.rec)
}

// inquire promises a ballot to a recovery in 3pc. The promise is durable even if nothing was accepted (R8).
func (a *txnApplier) inquire() (*command.TxnReply, error) {
	if !a.isIn(command.TxnYes) {
		return a.refuse()
	}
	if a.rec.protocol != command.ThreePhase {
		return a.replyFromRecord()
	}
	acc := &a.rec.acceptor
	if acc.promised.Compare(a.t.Ballot) > 0 {
		return a.nack(), nil
	}
	acc.promised = a.t.Ballot
	r := a.reply(command.ReplyPromise)
	r.Ballot, r.Accepted, r.AcceptedAt = acc.promised, acc.accepted, acc.acceptedAt
	if err := a.p.rewriteRecord(a.b, a.rec); err != nil {
		return nil, err
	}
	return r, a.addVote(r)
}

// nack returns the higher ballot that was promised. An accepted ballot is never above it.
func (a *txnApplier) nack() *command.TxnReply {
	r := a.reply(command.ReplyNack)
	r.Ballot = a.rec.acceptor.promised
	return r
}

func (a *txnApplier) commit() (*command.TxnReply, error) {
	switch {
	case a.forgotten:
		return a.reply(command.ReplyAck), nil
	case a.isIn(command.TxnCommitted) && a.rec.decision == a.t.Decision:
		return a.storeResponse()
	case a.rec == nil:
		return a.commitWithoutVote()
	case !a.isIn(command.TxnYes):
		return a.alarm(alarmI2), nil
	}
	if done, err := a.execute(); !done || err != nil {
		return a.alarm(alarmI2), err
	}
	return a.ack(), nil
}

// execute commits a YES with the command's decision. It does nothing and returns false if the participant's own vote excludes
// that decision.
func (a *txnApplier) execute() (bool, error) {
	ev, err := a.p.evaluationOf(a.b, a.rec)
	if err != nil || !ev.possible(a.t.Decision) {
		return false, err
	}
	response := a.t.Response
	if int(a.rec.cost)+responseCost(len(response)) > engine.MaxApplyBytes {
		response = nil // it does not fit into the batch; the ack says so
	}
	votedAt := a.rec.votedAt
	a.release()
	return true, a.toCommitted(ev, a.t.Decision, votedAt, response)
}

// ack acknowledges a commit. Its reason is ReasonTooLarge if the response did not fit into the batch: the same Commit again
// stores it.
func (a *txnApplier) ack() *command.TxnReply {
	r := a.reply(command.ReplyAck)
	if a.rec.lacksResponse() && len(a.t.Response) > 0 {
		r.Reason = command.ReasonTooLarge
	}
	return r
}

func (a *txnApplier) abort() (*command.TxnReply, error) {
	attempt := a.t.Attempt
	if a.t.Final {
		attempt = command.Sealed
	}
	switch {
	case a.forgotten:
		return a.reply(command.ReplyAck), nil
	case a.sealed():
		return a.sealedAck(), nil
	case a.superseded():
		return a.reply(command.ReplySuperseded), nil
	case a.isIn(command.TxnCommitted):
		return a.alarm(alarmI2), nil
	case a.committed():
		return a.alarm(alarmI1), nil
	case a.isIn(command.TxnNo) && !a.t.Final:
		return a.reply(command.ReplyAck), nil
	}
	if err := a.toNo(attempt, command.ReasonRefused); err != nil {
		return nil, err
	}
	return a.sealedAck(), nil
}

// sealedAck acknowledges an abort and says whether the record is sealed. A forgotten transaction is acknowledged too, which
// does not prove an abort (R8).
func (a *txnApplier) sealedAck() *command.TxnReply {
	r := a.reply(command.ReplyAck)
	r.Sealed = a.sealed()
	return r
}
