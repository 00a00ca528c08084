package session

import (
	"errors"
	"time"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
)

// A client that admission has refused returns at once, and the node must read and answer its whole pipeline again. So the last replies
// wait holdEach for each command behind the refused one, and maxHold at most.
const (
	holdEach = 5 * time.Millisecond
	maxHold  = time.Second
)

// hold is the delay of the replies after a refusal by admission. The zero value is none.
type hold struct {
	until  time.Time
	latest time.Time // keeps the reply within the limit of the refused step
}

// errBehindFailure is short, because an overloaded node sends it for most commands.
var errBehindFailure = keyspace.Abort("an earlier command failed")

// IsCutOff reports whether the command was aborted because its pipeline has ended: by its deadline, or by an earlier failure.
func (r *Report) IsCutOff() bool {
	return r.Err != nil && (errors.Is(r.Err, errLate) || errors.Is(r.Err, errBehindFailure))
}

// Halt makes commands on keys fail until Resume. The first of them gets reason, and so does each EXEC. A session halts itself after a
// failure, so that the commands which have arrived behind the failed one do not overtake it.
func (s *Session) Halt(reason error) {
	s.halted = reason
	s.explained = false
}

// Resume undoes Halt. The next commands begin a new pipeline.
func (s *Session) Resume() {
	s.Halt(nil)
	s.EndPipeline()
	s.hold = hold{}
	s.singly = 0
	s.window = keyspace.MaxShared
}

// Halted reports whether the session is halted.
func (s *Session) Halted() bool { return s.halted != nil }

// HoldTime returns how much longer the connection should keep the last replies of a halted session. It is not positive if they are due.
func (s *Session) HoldTime() time.Duration {
	return min(time.Until(s.hold.until), time.Until(s.hold.latest))
}

// refuseBehind refuses the first commands of a halted session that has sent its reason, and returns how many. Under overload most
// commands end here, so it does for each only what keeps its reply and the state of a transaction right. It stops at a command that
// needs more: one without keys, an invalid one, or EXEC.
func (s *Session) refuseBehind(arrived []resp.Command) (n int) {
	failure := keyspace.AsError(errBehindFailure, false)
	reply := failure.Reply()
	var last Report // of the latest commands, which are all alike
	alike := 0
	for ; n < len(arrived); n++ {
		c, err := s.find(&arrived[n], s.selected(), s.multi == nil)
		if err != nil || !c.usesKeys || c.executes {
			break
		}
		r := c.report(!s.queues(&c))
		r.IsError = true
		r.Err = failure
		if r != last && alike > 0 {
			s.client.Finished(last, alike)
			alike = 0
		}
		last = r
		alike++
		s.noteRefusal(&c, s.halted)
		s.send(reply, s.version)
	}
	if alike > 0 {
		s.client.Finished(last, alike)
	}
	s.hold.until = s.hold.until.Add(time.Duration(n) * holdEach)
	return n
}
