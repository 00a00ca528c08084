package session

import (
	"time"

	"github.com/ringkv/ringkv/api/redis/keyspace"
)

// leastStepTime is the time that must be left until a pipeline's deadline for a further step to begin. A commit needs most of it to learn
// its outcome if it is cut short.
const leastStepTime = 500 * time.Millisecond

var errLate = keyspace.Abort("the pipeline has reached its deadline, after which a client might send it again: " +
	"send its rest in shorter pipelines, or turn retries off and raise --redis-pipeline-deadline")

// pipeline is the commands that a client has sent without waiting for their replies. A client sends all of them again if the last reply is
// late. So a pipeline has a deadline for its unrepeatable commands, and for all commands behind the first of those.
type pipeline struct {
	deadline time.Time
	bound    bool // it has executed an unrepeatable command
}

// endOfStep returns when a step that began at this time must end.
func (p *pipeline) endOfStep(began time.Time, unrepeatable bool) time.Time {
	end := began.Add(keyspace.Timeout)
	if (unrepeatable || p.bound) && p.deadline.Before(end) {
		return p.deadline
	}
	return end
}

// allows reports whether such a step has enough time.
func (p *pipeline) allows(began time.Time, unrepeatable bool) bool {
	return p.endOfStep(began, unrepeatable).Sub(began) >= leastStepTime
}

// isUnrepeatable reports whether a command is a script, a write other than those of command.Spec.Stores, or the EXEC of a queued one.
func (s *Session) isUnrepeatable(c *call) bool {
	if c.executes { // in a unit nothing is queued, and the commands before EXEC count by themselves
		return s.multi != nil && s.hasUnrepeatable(s.multi.calls)
	}
	return c.writes() && (c.data == nil || !c.data.Stores(c.Args))
}

func (s *Session) hasUnrepeatable(u unit) bool {
	for i := range u {
		if s.isUnrepeatable(&u[i]) {
			return true
		}
	}
	return false
}

// SetDeadline sets the deadline of the pipeline to which the next commands belong.
func (s *Session) SetDeadline(deadline time.Time) { s.pipeline.deadline = deadline }

// IsBound reports whether the pipeline has executed an unrepeatable command, so that its deadline binds all further commands.
func (s *Session) IsBound() bool { return s.pipeline.bound }

// EndPipeline says that the next commands begin a new pipeline.
func (s *Session) EndPipeline() { s.pipeline.bound = false }
