package txn

import (
	"time"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	commandTimeout   = 5 * time.Second        // of all commands but prepares
	maxPrepareMargin = 200 * time.Millisecond // see prepareTimeout
)

// sendCommands sends each group the command that the state asks for, and sets the time of the next Tick.
func (c *Coordinator) sendCommands() {
	if c.phase == Idle || c.phase == Finished || c.phase == Recovering {
		return
	}
	next := c.nextOrdered()
	for i := range c.participants {
		if id := c.nextCommand(i, next < 0 || next == i); c.participants[i].schedule(id, c.now) {
			c.effects.Commands = append(c.effects.Commands, c.newCommand(i, id))
		}
	}
	c.effects.Wake = c.participants.nextResend(c.phaseDeadline())
}

// phaseDeadline is when the phase changes without a reply; zero means never.
func (c *Coordinator) phaseDeadline() time.Time {
	switch {
	case c.phase == Preparing && c.now.Before(c.attemptStart):
		return earlier(c.attemptStart, c.cfg.Deadline)
	case c.phase == Preparing:
		return c.cfg.Deadline
	case !c.clientDone:
		return c.answerDeadline()
	}
	return time.Time{}
}

// nextCommand is a function of the state alone. turn is false while the attempt waits for the vote of another group that is
// ordered.
func (c *Coordinator) nextCommand(i int, turn bool) CommandID {
	switch c.phase {
	case Preparing:
		return c.nextPrepare(i, turn && !c.now.Before(c.attemptStart))
	case Deciding:
		if i == 0 {
			return CommandID{Kind: command.KindDecide, Attempt: c.attempt}
		}
	case Proposing:
		if !c.progress[i].accepted {
			return CommandID{Kind: command.KindPropose, Attempt: c.attempt}
		}
	case Committing:
		return c.nextCommit(i)
	case Aborting:
		if !c.participants[i].acked {
			return CommandID{Kind: command.KindAbort, Attempt: c.attempt, Final: true}
		}
	}
	return CommandID{}
}

// nextPrepare aborts the last attempt in groups that are not prepared yet, or others would wait for its locks there.
func (c *Coordinator) nextPrepare(i int, turn bool) CommandID {
	switch {
	case c.participants[i].vote != nil:
		return CommandID{}
	case turn && (i != c.lastAgent || c.othersVoted()):
		return c.prepareID(i)
	case c.progress[i].mayHoldYes:
		return CommandID{Kind: command.KindAbort, Attempt: c.attempt - 1}
	}
	return CommandID{}
}

func (c *Coordinator) prepareID(i int) CommandID {
	if c.plan.Protocol == command.OnePhase || i == c.lastAgent {
		return CommandID{Kind: command.KindSingle, Attempt: c.attempt}
	}
	return CommandID{Kind: command.KindPrepare, Attempt: c.attempt}
}

// nextCommit releases the locks first. If a recovery committed the transaction, votes may be missing: a repeated prepare
// returns them and changes nothing. Last, the idempotency key gets its response.
func (c *Coordinator) nextCommit(i int) CommandID {
	p := &c.participants[i]
	withResponse := c.response != nil && c.plan.Parts[i].Prepare.IdempotencyKey != nil
	switch {
	case !p.acked, withResponse && !p.responseStored:
		return CommandID{Kind: command.KindCommit, Attempt: c.attempt, Response: withResponse}
	case p.vote == nil && c.needsResults():
		return c.prepareID(i)
	}
	return CommandID{}
}

func (c *Coordinator) newCommand(i int, id CommandID) Command {
	s := Command{
		To:       c.participants[i].id,
		ID:       id,
		Kind:     id.Kind,
		Txn:      command.Txn{ID: c.cfg.ID, Attempt: id.Attempt, Primary: c.plan.Primary(), Final: id.Final},
		Deadline: c.now.Add(commandTimeout),
	}
	switch id.Kind {
	case command.KindPrepare, command.KindSingle:
		prepare := c.plan.Parts[i].Prepare
		prepare.StartTS, prepare.Ordered = c.cfg.StartTS, c.progress[i].ordered
		if i == c.lastAgent {
			prepare.Others = sumUp(c.participants.votes())
			prepare.Ordered = !c.lastAgentYields()
		}
		s.Txn.Prepare = &prepare
		if c.plan.Protocol == command.OnePhase && prepare.IdempotencyKey != nil && c.cfg.Level >= feature.PlacedResponses {
			s.Txn.Response = appendOutcomeHead(nil, new(c.outcomeHead()))
		}
		if c.phase == Preparing {
			s.Deadline = c.prepareTimeout()
			c.progress[i].lastTry = s.Deadline
		}
		c.progress[i].sent++
	case command.KindDecide, command.KindPropose, command.KindCommit:
		s.Txn.Decision = c.decision
	}
	if id.Response {
		s.Txn.Response = c.response
	}
	return s
}

// prepareTimeout is an eighth of the remaining time, at most 200 ms, before the deadline. So a prepare that no leader has taken
// fails before the deadline, and the client gets ErrUnavailable instead of an unknown outcome.
func (c *Coordinator) prepareTimeout() time.Time {
	left := c.cfg.Deadline.Sub(c.now)
	return c.cfg.Deadline.Add(-min(left/8, maxPrepareMargin))
}
