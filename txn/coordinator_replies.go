package txn

import (
	"slices"

	"github.com/ringkv/ringkv/storage/command"
)

// handleReply ignores replies that the phase does not expect: late ones are common.
func (c *Coordinator) handleReply(ev *Reply) {
	i := c.participants.find(ev.From)
	if i < 0 || ev.Reply == nil || c.phase == Idle || c.phase == Finished {
		return
	}
	c.progress[i].failed = false
	c.effects.Alarm = ev.Reply.Alarm
	switch r := ev.Reply; r.Kind {
	case command.ReplyYes:
		c.handleYes(i, r)
	case command.ReplyNo:
		c.handleNo(i, ev)
	case command.ReplyCommitted:
		c.handleCommitted(i, r)
	case command.ReplyForgotten:
		c.handleForgotten()
	case command.ReplyAck, command.ReplySuperseded:
		c.handleAck(i, ev)
	case command.ReplyAccepted:
		c.handleAccepted(i, ev.Command, r)
	case command.ReplyNack:
		if c.phase == Proposing && r.Attempt == c.attempt {
			c.startRecovery(r.Ballot.Round + 1) // another recovery has a higher ballot
		}
	case command.ReplyAbsent:
		c.effects.Alarm = "I10" // the primary has lost the YES that it replied
	}
}

// handleYes counts only votes of this attempt (R2).
func (c *Coordinator) handleYes(i int, r *command.TxnReply) {
	p := &c.participants[i]
	if r.Attempt != c.attempt || r.Vote == nil || p.vote != nil || c.plan.Protocol == command.OnePhase {
		return
	}
	switch c.phase {
	case Preparing:
		p.vote = r.Vote
		if c.participants.allVoted() {
			c.allVotedYes()
		}
	case Committing:
		p.vote = r.Vote
		c.respondIfComplete()
	}
}

// allVotedYes commits in auto. 2pc and 3pc need another round.
func (c *Coordinator) allVotedYes() {
	switch d := Decide(c.participants.votes()); c.plan.Protocol {
	case command.TwoPhase:
		c.phase, c.decision = Deciding, d
	case command.ThreePhase:
		c.phase, c.decision = Proposing, d
	default:
		c.commit(d)
	}
}

// handleNo ignores a NO to a command of an earlier attempt (R2), unless the group has sealed the transaction. A command of an
// earlier attempt gets "superseded" even if the group has voted YES in this one.
func (c *Coordinator) handleNo(i int, ev *Reply) {
	r := ev.Reply
	if !r.Sealed && (r.Superseded || ev.Command.Attempt != c.attempt) {
		return
	}
	switch c.phase {
	case Preparing, Deciding, Proposing:
		p := &c.progress[i]
		p.mayHoldYes, p.sent, p.notProposed = false, 0, 0 // the group's record is a NO now
		p.contended = p.contended || r.Reason == command.ReasonConflict
		c.attemptRefused(r)
	case Committing:
		c.effects.Alarm = "I1"
	case Aborting:
		if r.Sealed {
			c.participants[i].acked = true
		}
	}
}

// attemptRefused handles a NO: this attempt can never commit.
func (c *Coordinator) attemptRefused(r *command.TxnReply) {
	switch r.Reason {
	case command.ReasonIdempotencyKeyAnswered:
		c.replayResponse(r)
	case command.ReasonIdempotencyKeyReused:
		c.abort(ErrIdempotencyKeyReused)
	case command.ReasonIdempotencyKeyBusy:
		c.idempotencyKeyInUse(r)
	case command.ReasonTooLarge:
		c.abort(ErrTooLarge)
	case command.ReasonDiskFull:
		c.abort(ErrDiskFull)
	case command.ReasonSuspended:
		c.abort(ErrSuspended)
	case command.ReasonWrongPartition:
		c.restart(ErrUnavailable)
	case command.ReasonConflict:
		c.conflict = true
		c.retry(r)
	default: // refused by a recovery, or the coordinator's incarnation is closed
		c.retry(r)
	}
}

// retry starts another attempt, or another transaction if this one can have no more attempts.
func (c *Coordinator) retry(r *command.TxnReply) {
	if r.Sealed || c.phase != Preparing {
		c.restart(c.timeoutError())
		return
	}
	c.nextAttempt()
}

// idempotencyKeyInUse retries if the other transaction may be an earlier one of the same request, which is about to end.
func (c *Coordinator) idempotencyKeyInUse(r *command.TxnReply) {
	if h := r.Holder; h != nil {
		if c.cfg.Restarts > 0 && h.ID.Node == c.cfg.ID.Node && h.ID.Incarnation == c.cfg.ID.Incarnation {
			c.retry(r)
			return
		}
		c.effects.InDoubt = append(c.effects.InDoubt, *h)
	}
	c.abort(ErrInFlight)
}

// replayResponse answers with the response that is stored for the idempotency key.
func (c *Coordinator) replayResponse(r *command.TxnReply) {
	o, err := DecodeOutcome(r.Response)
	if err != nil { // the record has been sealed since, and a sealed one replies without the response
		c.retry(r)
		return
	}
	o.Replayed = true
	o.SetKeys(c.plan.Request)
	c.respond(&Response{Outcome: o})
	c.startAborting()
}

func (c *Coordinator) handleCommitted(i int, r *command.TxnReply) {
	if r.Attempt != c.attempt || c.phase == Aborting {
		c.effects.Alarm = "I1"
		return
	}
	p := &c.participants[i]
	p.acked = true
	p.responseStored = p.responseStored || r.Reason == command.ReasonIdempotencyKeyAnswered
	if p.vote == nil {
		p.vote = r.Vote
	}
	if c.phase != Committing {
		c.commit(r.Decision)
	}
	c.respondIfComplete()
}

// handleForgotten is reached if the process was suspended until others had finished the transaction and forgotten it. The reply
// does not say how it ended (R8).
func (c *Coordinator) handleForgotten() {
	c.respondError(ErrUnknownOutcome)
	c.finish()
}

func (c *Coordinator) handleAck(i int, ev *Reply) {
	p, id := &c.participants[i], ev.Command
	switch {
	case c.phase == Preparing && id.Kind == command.KindAbort && id.Attempt == c.attempt-1:
		c.progress[i].mayHoldYes = false
	case c.phase == Aborting && id.Kind == command.KindAbort && id.Final:
		p.acked = true
	case c.phase == Committing && id.Kind == command.KindCommit:
		p.commitAcked(ev)
	}
}

func (c *Coordinator) handleAccepted(i int, id CommandID, r *command.TxnReply) {
	if c.phase != Proposing || id.Kind != command.KindPropose || r.Attempt != c.attempt || r.Ballot != (command.Ballot{}) {
		return
	}
	c.progress[i].accepted = true
	n := 0
	for j := range c.progress {
		if c.progress[j].accepted {
			n++
		}
	}
	if n >= c.participants.majority() {
		c.commit(c.decision)
	}
}

func (c *Coordinator) handleFailed(ev *Failed) {
	i := c.participants.find(ev.From)
	if i < 0 {
		return
	}
	p := &c.progress[i]
	p.failed = true
	prepare := ev.Command.Kind == command.KindPrepare || ev.Command.Kind == command.KindSingle
	if ev.NotProposed && prepare && ev.Command.Attempt == c.attempt && p.notProposed < p.sent {
		p.notProposed++
	}
	if ev.Withdrawn != nil && c.phase == Preparing && c.canAbort() {
		c.abort(ev.Withdrawn)
	}
	if c.phase != Preparing || c.now.Before(p.lastTry) {
		c.participants[i].sendFailed(ev.Command, c.now)
	}
}

// finishIfAcked finishes a transaction whose end every group has acknowledged (R9).
func (c *Coordinator) finishIfAcked() {
	switch {
	case c.phase == Aborting && c.participants.allAcked():
		c.finish()
	case c.phase == Committing && c.participants.allAcked() && !c.needsResults():
		c.finish()
	}
}

// needsResults reports whether the client or the idempotency key still lacks its response.
func (c *Coordinator) needsResults() bool {
	if i := c.idempotencyPart(); i >= 0 && !c.participants[i].responseStored {
		return true
	}
	return !c.clientDone && c.outcome == nil
}

// idempotencyPart returns the index of the group that has the record of the idempotency key, or -1.
func (c *Coordinator) idempotencyPart() int {
	return slices.IndexFunc(c.plan.Parts, func(p Part) bool { return p.Prepare.IdempotencyKey != nil })
}
