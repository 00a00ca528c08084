package session

import (
	"time"

	"github.com/ringkv/ringkv/api/internal/redis/keyspace"
)

// fullStep is the number of commands from which on steps take about equally long without rivals.
const fullStep = keyspace.MaxShared / 2

var errLostTime = keyspace.Abort("the pipeline has waited too long for other writers of its keys, or for admission: send its rest again")

// lostTime is the time that a pipeline has lost to other writers. Its budget is keyspace.Timeout, as for one command. go-redis sends a
// whole pipeline again after 5 s, so one that alone takes under 2 s is answered in time.
//
// RESP does not mark where a pipeline begins. So a command is charged for all that was lost since the node last found no input pending
// before it read that command. A connection that many callers share never pauses, but its commands do not inherit older losses.
type lostTime struct {
	ofArrived time.Duration // charged to the commands that have been read
	ofPending time.Duration // charged to those that are read next

	undisturbed time.Duration // of the last full step that has met no rival
	displaced   int           // commands that a rival has kept out of a shared commit; their steps are charged too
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

// charge is the only place that uses up the budget. A wait for admission and a measured loss count with their lengths.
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
	l.ofArrived += s.queued + lost
	l.ofPending += s.queued + lost
	if s.metRival {
		l.displaced = max(l.displaced, s.tried)
	}
	l.displaced = max(l.displaced-s.executed, 0)
}

// Arrive says that the commands which were pending have been read.
func (s *Session) Arrive() { s.lost.ofArrived = s.lost.ofPending }

// ChargesPending reports whether commands that are pending would be charged for lost time.
func (s *Session) ChargesPending() bool { return s.lost.ofPending > 0 }

// NonePending says that the connection has read all its input. So later commands have not waited for the time that is lost so far.
func (s *Session) NonePending() { s.lost.ofPending = 0 }
