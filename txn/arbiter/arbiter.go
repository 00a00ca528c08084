// Package arbiter hands out turns to the transactions of all nodes that write contended keys (txn/PROTOCOL.md, rule C4).
//
// Transactions that have their turns at the same time usually write different keys. So they can prepare all their partitions at once,
// and rarely meet a lock. They start together, as a wave, when the previous wave is over. Package line has the rules.
//
// cluster.Node.Arbiter names the arbiter, and txn/service/lines.go says which requests go there.
// Each coordinator has one call open at a time. The call brings an Update, and is answered when the next wave starts.
// A turn decides nothing. So the arbiter keeps everything in memory, any node may act as one, and several may at a time.
package arbiter

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/txn/line"
)

const (
	recheck    = 5 * time.Millisecond // the longest time until an open call checks whether the latest wave is over
	maxSilence = time.Second          // for which the requests of a node keep waiting without a call of that node
	idleKeys   = 4096                 // empty lines that are remembered for their families, at least, before they are dropped
)

// ErrNoSession is returned for an update that does not continue the node's session. The node must begin a new one.
var ErrNoSession = errors.New("the arbiter has lost the requests of this node")

// Arbiter has the lines of all requests. It is safe for concurrent use. Each coordinator limits its own requests, and so the arbiter's memory.
type Arbiter struct {
	sched sched.Scheduler

	mu       sync.Mutex // guards the fields below, and all sessions, requests and calls
	sessions map[ring.NodeID]*session
	lines    line.Lines
	keys     map[Key]*line.Line
	sweepAt  int        // the number of keys at which the empty lines are dropped
	ended    []*request // they leave their lines before the next wave, so that they also outdate those that arrive until then
}

// session is what the arbiter knows of a coordinator.
type session struct {
	nextSeq  uint64
	heard    time.Time
	requests []*request // that its node has not ended
	turns    []Turn     // for its next answer
	call     *call      // nil if none is open
}

func (s *session) waits() bool {
	return slices.ContainsFunc(s.requests, func(r *request) bool { return r.State == line.Waits })
}

// request implements line.Owner.
type request struct {
	line.Ticket
	number  uint64
	session *session
	arbiter *Arbiter
}

// Ready demands an open call, so the requests of a dead node get no turns.
func (r *request) Ready() bool {
	return r.session.call != nil && !r.arbiter.lines.FamilyIsBusy(&r.Ticket)
}

// HotGroup returns no group, since a request with a hot key stays at its node.
func (r *request) HotGroup(time.Time) (ring.PartitionID, bool) { return 0, false }

// Wake puts the verdict into the node's next answer.
func (r *request) Wake(time.Time) {
	a, verdict := r.arbiter, Start
	if r.State == line.Runs {
		a.lines.JoinWave(&r.Ticket)
	} else {
		verdict = Outdated
		a.ended = append(a.ended, r) // its node may die before it reports that
	}
	r.session.turns = append(r.session.turns, Turn{Number: r.number, Verdict: verdict})
}

type call struct {
	session  *session
	answer   Answer
	answered chan struct{} // closed when answer is set
}

// New returns an arbiter without requests. It starts no goroutine.
func New(s sched.Scheduler) *Arbiter {
	return &Arbiter{sched: s, sessions: make(map[ring.NodeID]*session), keys: make(map[Key]*line.Line)}
}

// Exchange applies a node's update. If the node has waiting requests, it returns when the latest wave is over.
func (a *Arbiter) Exchange(from ring.NodeID, u Update) (Answer, error) {
	c, done, err := a.open(from, u, a.sched.Now())
	if err != nil {
		return Answer{}, err
	}
	for !done {
		a.mu.Lock()
		wait := min(cmp.Or(a.lines.WaveLeft(a.sched.Now()), recheck), recheck)
		a.mu.Unlock()
		limited, cancel := sched.WithTimeout(context.Background(), a.sched, wait)
		a.sched.Wait(c.answered, limited.Done(), nil)
		cancel()
		done = a.finish(c, a.sched.Now())
	}
	return c.answer, nil
}

// open applies an update, and returns its call. done reports whether that has its answer already.
func (a *Arbiter) open(from ring.NodeID, u Update, now time.Time) (c *call, done bool, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.sessionOf(from, u.Seq, now)
	if s == nil {
		return nil, false, ErrNoSession
	}
	a.apply(s, u, now)
	c = &call{session: s, answered: make(chan struct{})}
	s.call = c
	if a.lines.WaveLeft(now) == 0 {
		a.startWave(now)
	}
	if !s.waits() {
		s.answer(now)
	}
	return c, s.call == nil, nil
}

// sessionOf returns the session that an update begins or continues, or nil.
//
// After a stall, the first update of an abandoned session may run after that of its successor, and end it. The node must then get an error.
// It does, because its next update has the number of another session.
func (a *Arbiter) sessionOf(node ring.NodeID, seq uint64, now time.Time) *session {
	s := a.sessions[node]
	switch {
	case seq%(1<<CountBits) == 0:
		next := &session{nextSeq: seq + 1}
		a.endSession(node, now)
		a.sessions[node] = next
		return next
	case s != nil && s.nextSeq == seq && s.call == nil:
		s.nextSeq++
		return s
	}
	return nil
}

// apply also ends the wave's wait for the requests of s that still run, since their node has stopped waiting for them.
func (a *Arbiter) apply(s *session, u Update, now time.Time) {
	s.heard = now
	for _, arrived := range u.Arrived {
		r := &request{number: arrived.Number, session: s, arbiter: a}
		a.lines.Join(&r.Ticket, r, a.places(arrived))
		s.requests = append(s.requests, r)
	}
	s.requests = slices.DeleteFunc(s.requests, func(r *request) bool {
		a.lines.LeaveWave(&r.Ticket, now)
		ended := slices.Contains(u.Ended, r.number)
		if ended {
			a.ended = append(a.ended, r)
		}
		return ended
	})
}

// places returns a place for each key of r. Keys with the same hash have one.
func (a *Arbiter) places(r Request) []line.Place {
	if len(a.keys) >= a.sweepAt {
		maps.DeleteFunc(a.keys, func(_ Key, l *line.Line) bool { return l.Len() == 0 })
		a.sweepAt = 2*len(a.keys) + idleKeys
	}
	places := make([]line.Place, 0, len(r.Keys))
	for i, k := range r.Keys {
		if a.keys[k] == nil {
			a.keys[k] = &line.Line{}
		}
		if !slices.Contains(r.Keys[:i], k) {
			places = append(places, line.Place{Line: a.keys[k], Compared: i < r.Compared})
		}
	}
	return places
}

// finish answers a call if the latest wave is over, even without turns: its node may have news. It reports whether the call has its answer.
func (a *Arbiter) finish(c *call, now time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c.session.call == c && a.lines.WaveLeft(now) == 0 {
		a.startWave(now)
		c.session.answer(now)
	}
	return c.session.call != c
}

// answer ends the open call of s, if there is one, with its turns.
func (s *session) answer(now time.Time) {
	if c := s.call; c != nil {
		c.answer = Answer{At: now, Turns: s.turns}
		s.call, s.turns = nil, nil
		close(c.answered)
	}
}

func (a *Arbiter) endSession(node ring.NodeID, now time.Time) {
	if s := a.sessions[node]; s != nil {
		a.apply(s, Update{}, now) // so that no wave waits for it
		s.answer(now)
		a.ended = append(a.ended, s.requests...)
		delete(a.sessions, node)
	}
}

// startWave frees the keys of ended, silent and overdue requests, and starts those that may run then.
func (a *Arbiter) startWave(now time.Time) {
	var sessions []*session
	for _, node := range slices.Sorted(maps.Keys(a.sessions)) {
		if s := a.sessions[node]; now.Sub(s.heard) >= maxSilence && s.waits() {
			a.endSession(node, now)
		} else {
			sessions = append(sessions, s)
		}
	}
	for i := 0; i < len(a.ended); i++ { // those that this outdates are appended
		a.lines.Leave(&a.ended[i].Ticket, now)
	}
	a.ended = nil
	a.lines.BeginWave(now)
	for _, s := range sessions {
		for _, r := range s.requests {
			a.lines.ReleaseOverdue(&r.Ticket, now)
			a.lines.Consider(&r.Ticket)
		}
	}
	a.lines.StartCandidates(now)
	for _, s := range sessions {
		if a.lines.WaveLeft(now) > 0 || len(s.turns) > 0 {
			s.answer(now)
		}
	}
}
