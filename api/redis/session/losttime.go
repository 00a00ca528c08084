package session

import (
	"time"

	"github.com/ringkv/ringkv/api/redis/keyspace"
)

// fullStep is the number of commands from which on steps take about equally long without rivals.
const fullStep = keyspace.MaxShared / 2

var errLostTime = keyspace.Abort("the pipeline has waited too long for other clients, or for admission: send its rest again")

// risk is what a client would repeat if it sent a pipeline again. It decides which losses count, so that exports and imports keep running.
type risk uint8

const (
	onlyReads  risk = iota // no loss counts
	onlyStores             // see command.Spec.Stores; all losses count but the waits for admission
	anyWrites              // all losses count
)

// riskOf returns the risk of executing a command. A script may write anything.
func (s *Session) riskOf(c *call) risk {
	switch {
	case c.executes && s.multi != nil:
		return s.highestRisk(s.multi.calls)
	case c.executes, !c.writes(): // in a unit, the commands before EXEC have its risk
		return onlyReads
	case c.data != nil && c.data.Stores(c.Args):
		return onlyStores
	}
	return anyWrites
}

func (s *Session) highestRisk(calls []call) (r risk) {
	for i := 0; i < len(calls) && r < anyWrites; i++ {
		r = max(r, s.riskOf(&calls[i]))
	}
	return r
}

// losses is time that was lost to other clients.
type losses struct {
	queued time.Duration // for admission
	other  time.Duration
}

// lostTime is the time that a pipeline has lost to other clients. Its budget is keyspace.Timeout, as for one command. So one that alone
// takes under 2 s is answered before a client with a timeout of 5 s sends it again.
//
// RESP does not mark where a pipeline begins. So a command is charged for all that was lost since the node last found no input pending
// before it read that command. A connection that many callers share never pauses, but its commands do not inherit older losses.
type lostTime struct {
	ofArrived losses // charged to the commands that have been read
	ofPending losses // charged to those that are read next
	risk      risk   // the highest of the steps that the pipeline has begun

	undisturbed time.Duration // of the last full step that has met no rival
	displaced   int           // commands that a rival has kept out of a shared commit; their steps are charged too
}

// spent returns the part of the budget that a step with this risk finds used up. Losses that were spared so far count too, because the
// client's timeout includes them.
func (l *lostTime) spent(r risk) time.Duration {
	switch max(r, l.risk) {
	case onlyReads:
		return 0
	case onlyStores:
		return l.ofArrived.other
	default:
		return l.ofArrived.other + l.ofArrived.queued
	}
}

// allows reports whether the budget has room for an attempt with this risk.
func (l *lostTime) allows(r risk) bool { return l.spent(r) <= keyspace.MaxLost }

func (l *lostTime) add(queued, other time.Duration) {
	for _, account := range []*losses{&l.ofArrived, &l.ofPending} {
		account.queued += queued
		account.other += other
	}
}

// stepReport describes a step of a pipeline, which is one call of Session.Execute.
type stepReport struct {
	queued   time.Duration // for admission
	took     time.Duration // after that
	lost     time.Duration // the part of took that is known to be lost
	metRival bool          // it has lost more, which nobody has measured
	tried    int           // commands that it has tried to commit together
	executed int
}

// charge counts the losses of a step. A wait for admission and a measured loss count with their lengths.
//
// After any other wait, all of the step counts. Only a full step is credited with the time that it would have taken anyway, up to half.
// Otherwise a rival that is active for a few seconds would end a long import.
func (l *lostTime) charge(s stepReport) {
	lost := s.lost
	switch isFull := s.executed >= fullStep; {
	case s.metRival || l.displaced > 0:
		lost = s.took
		if isFull {
			lost -= min(l.undisturbed, s.took/2)
		}
	case isFull:
		l.undisturbed = s.took - s.lost
	}
	l.add(s.queued, lost)
	if s.metRival {
		l.displaced = max(l.displaced, s.tried)
	}
	l.displaced = max(l.displaced-s.executed, 0)
}

// Arrive says that the commands which were pending have been read.
func (s *Session) Arrive() { s.lost.ofArrived = s.lost.ofPending }

// Lose charges time that the connection has waited for other clients between two steps.
func (s *Session) Lose(d time.Duration) { s.lost.add(0, d) }

// ChargesPending reports whether commands that are pending would inherit lost time.
func (s *Session) ChargesPending() bool { return s.lost.ofPending != losses{} }

// NonePending says that the connection has read all its input. So later commands have not waited for the time that is lost so far.
func (s *Session) NonePending() { s.lost.ofPending = losses{} }

// HasTriedWrites reports whether the pipeline has begun a command that may write.
func (s *Session) HasTriedWrites() bool { return s.lost.risk != onlyReads }

// EndPipeline is NonePending for a connection that has also executed all its input.
func (s *Session) EndPipeline() {
	s.NonePending()
	s.lost.risk = onlyReads
}
