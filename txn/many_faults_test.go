package txn_test

import (
	"slices"
	"testing"

	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// faults are the shortcuts of PROTOCOL.md, section 10. Each must be detected.
type faults uint64

func (f faults) has(one faults) bool { return f&one != 0 }

// The shortcuts.
const (
	releaseS faults = 1 << iota
	noTombstone
	noTombstone1pc
	anyAttemptsYes
	absentIsAborted
	volatileYes
	abortLeavesNothing
	finishedWhenDecided
	markAboveRunning
	forgetUnclosed
	goneIsAborted
	statusUnsealed
	sealedByAnyNo
	inventAttempt
	getIgnoresX
	putIgnoresS
	onePassReads
	versionsNotLocks
	checkEarly
	twoPhaseAnswersOnVotes
	twoPhaseOnVotes
	noPromise
	lowestBallot
	nextOnTimeout
	abortOnTimeout
	firstPreCommit
	noTombstoneLast
	lastAgentIn2pc
	lastAgentFirst
	lockOnlyFoundKeys
)

// TestConvicts checks that a limited number of random runs detects each shortcut:
// otherwise TestMany would miss it too.
func TestConvicts(t *testing.T) {
	tier.Long(t)
	auto, two, three := []command.Protocol{command.Auto}, []command.Protocol{command.TwoPhase}, []command.Protocol{command.ThreePhase}
	for name, c := range map[string]struct {
		faults    faults
		protocols []command.Protocol
		weights   weights
		first     uint64 // seed; for rare violations it is near one that has them
	}{
		"release S at the vote":                    {releaseS, auto, usual(), 1},
		"NO without a tombstone":                   {noTombstone, auto, usual(), 1},
		"NO without a tombstone, 1pc":              {noTombstone1pc, auto, usual(), 1},
		"a YES of another attempt counts":          {anyAttemptsYes, auto, usual(), 1},
		"no record, so aborted, nothing written":   {absentIsAborted, auto, usual(), 1},
		"YES answered before it is durable":        {volatileYes, auto, usual(), 1},
		"abort leaves no tombstone":                {abortLeavesNothing, auto, usual(), 1},
		"forgotten when decided":                   {finishedWhenDecided, auto, usual(), 1},
		"mark above a running transaction":         {markAboveRunning, auto, usual(), 1},
		"an incarnation forgotten without closing": {forgetUnclosed, auto, usual(), 1},
		"gone means aborted":                       {goneIsAborted, auto, usual(), 1},
		"status aborted from an unsealed NO":       {statusUnsealed, auto, usual(), 1},
		"recovery takes any NO for sealed":         {sealedByAnyNo, auto, usual(), 1},
		"recovery invents attempt a+1":             {inventAttempt, auto, usual(), 1},
		"GET under X returns the old value":        {getIgnoresX, auto, usual(), 1},
		"PUT ignores S":                            {putIgnoresS, auto, readers(), 2_500},
		"read-only in one pass":                    {onePassReads, auto, readers(), 1},
		"check versions, not locks":                {versionsNotLocks, auto, readers(), 1},
		"check a key before all are read":          {checkEarly, auto, readers(), 1},
		"2pc answers on all YES":                   {twoPhaseAnswersOnVotes, two, usual(), 1},
		"2pc recovery commits on all YES":          {twoPhaseOnVotes, two, usual(), 1},
		"3pc: Inquire leaves no promise":           {noPromise, three, usual(), 1},
		"3pc: not the highest ballot's value":      {lowestBallot, three, recoverers(), 8_000},
		"3pc: answer after the first pre-commit":   {firstPreCommit, three, usual(), 1},
		"next attempt on a timeout":                {nextOnTimeout, auto, usual(), 1},
		"abort on a timeout":                       {abortOnTimeout, auto, usual(), 1},
		"a range locks only the keys found":        {lockOnlyFoundKeys, auto, rangeReaders(), 1},
		"last agent: NO without a tombstone":       {noTombstoneLast, auto, lastAgents(), 1},
		"last agent: the others' records say 2pc":  {lastAgentIn2pc, auto, lastAgents(), 1},
		"last agent: asked before the others vote": {lastAgentFirst, auto, lastAgents(), 1},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := c.first; seed < c.first+20_000; seed++ {
				groups := 2 + int(seed%2)
				if c.protocols[0] == command.ThreePhase { // a majority of two groups is both
					groups = 3
				}
				cfg := worldConfig{seed: seed, groups: groups, protocols: c.protocols, faults: c.faults, weights: c.weights}
				if _, verdict := cfg.run(); verdict != "" {
					t.Logf("seed %d: %s", seed, verdict)
					return
				}
			}
			t.Fatal("never found out")
		})
	}
}

// recoverers has many short recoveries.
func recoverers() weights {
	x := usual()
	x.recover, x.die, x.act, x.sweep, x.operations, x.cut, x.wide = 12, 5, 3, 0, 1, 60, 100
	x.put, x.read = 0, 0
	return x
}

// readers has many reads and few writes.
func readers() weights {
	x := usual()
	x.act, x.crash, x.sweep, x.transact, x.put, x.read = 20, 0, 0, 35, 25, 40
	return x
}

// lastAgents has many transactions with a last agent.
func lastAgents() weights {
	x := usual()
	x.contended = 60
	return x
}

// bendCommand changes a coordinator's command as the shortcut requires. It returns another command to send, if there is one.
func (w *world) bendCommand(plan *txn.Plan, last ring.PartitionID, s *txn.Command) *txn.Command {
	if s.Kind != command.KindPrepare || last == 0 || s.Txn.Attempt > 1 {
		return nil
	}
	if w.faults.has(lastAgentIn2pc) {
		s.Txn.Prepare.Protocol = command.TwoPhase
	}
	if !w.faults.has(lastAgentFirst) {
		return nil
	}
	i := slices.Index(plan.Participants(), last)
	part := plan.Parts[i].Prepare
	part.Protocol, part.Others = command.Auto, command.OthersVoted|command.OthersHold|command.OthersThen|command.OthersElse
	first := *s
	first.To, first.Kind, first.ID.Kind, first.Txn.Prepare = last, command.KindSingle, command.KindSingle, &part
	return &first
}

// bendCoordinator changes a reply to a coordinator as the shortcut requires.
func (w *world) bendCoordinator(c *txn.Coordinator, r *txn.Reply) {
	if w.faults.has(anyAttemptsYes) && r.Reply.Kind == command.ReplyYes {
		r.Reply.Attempt = c.Attempt()
	}
}

// timesOut lets a coordinator take a missing reply for a NO, if the shortcut requires it.
func (w *world) timesOut(c *sentCommand) bool {
	core, is := c.from.core.(*txn.Coordinator)
	if !is || !w.faults.has(nextOnTimeout|abortOnTimeout) || c.from.asleep {
		return false
	}
	reason := command.ReasonConflict
	if w.faults.has(abortOnTimeout) {
		reason = command.ReasonTooLarge
	}
	no := &command.TxnReply{Kind: command.ReplyNo, Attempt: core.Attempt(), Reason: reason}
	w.step(c.from, &txn.Reply{From: c.send.To, Command: c.send.ID, Reply: no})
	return true
}

// bendRecovery changes a reply to a recovery as the shortcut requires.
func (w *world) bendRecovery(r *txn.Reply) {
	switch a := r.Reply; {
	case w.faults.has(goneIsAborted) && a.Kind == command.ReplyForgotten:
		a.Kind, a.Sealed = command.ReplyNo, true
	case w.faults.has(lowestBallot) && a.Kind == command.ReplyPromise && a.Accepted != command.Undecided:
		at := a.AcceptedAt
		a.AcceptedAt = command.Ballot{Round: 1_000 - at.Round, Node: 1_000 - at.Node, Nonce: 1_000 - at.Nonce}
	case w.faults.has(sealedByAnyNo) && a.Kind == command.ReplyNo:
		a.Sealed = true
	}
}
