// Package line has the rules by which requests wait for the keys that they write (txn/PROTOCOL.md, rules C4 to C6). Each node keeps such
// lines for its own requests, and the arbiter for the contended ones of all nodes. The package has no clock and no lock.
package line

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// The limits of waiting.
const (
	MinPatience = time.Second           // see Line.patience
	MaxWave     = 50 * time.Millisecond // the longest time for which a wave delays the next one
	familyAge   = 1 << 14               // turns after which families form anew, so that one request does not tie two programs for ever
)

// State is the state of a ticket. A waiting ticket comes to run or is outdated, and each ticket ends.
type State uint8

// The states.
const (
	Ended State = iota
	Waits
	Runs
	Outdated // another ticket has had a key that it compares; its owner must let it leave
)

// Owner is the request for which a ticket stands.
type Owner interface {
	Ready() bool                                     // the lines may start it
	HotGroup(now time.Time) (ring.PartitionID, bool) // its last agent, in which it locks no key and waits for none
	Wake(now time.Time)                              // its ticket has started, or is outdated
}

// Ticket stands for a request from its arrival until it is decided.
type Ticket struct {
	State    State // only this package changes it
	owner    Owner
	places   []Place
	arrival  uint64 // lower for an older ticket
	compares bool   // one of its places is Compared
	listed   bool   // it is among the candidates
	started  time.Time
	limit    time.Duration // of the time for which its family waits for it
	family   uint64        // see Lines.familyOf
}

// Place is a key that a request writes.
type Place struct {
	Line     *Line
	Group    ring.PartitionID
	Compared bool // another writer would make a condition of the request false
}

// Line has the tickets that wait to write a key, and the running ones that lock it. The zero value is an empty line.
type Line struct {
	tickets []*Ticket     // in order of arrival
	running []*Ticket     // those of them that have started, in that order
	took    time.Duration // moving average of the time for which they run, each up to the patience
	family  uint64        // see Lines.familyOf
}

// Lines is what the lines of all keys share. The zero value is ready for use.
type Lines struct {
	arrivals   uint64
	candidates []*Ticket       // waiting tickets whose lines have changed, each once
	awaited    []*Ticket       // the running tickets of recent waves, in order of their starts
	busy       map[uint64]bool // their families when the latest wave began
	waveStart  time.Time       // of the latest wave
	waveLimit  time.Duration   // of the time for which it delays the next one
	turns      uint64          // counts the tickets of all waves
}

func byArrival(a, b *Ticket) int { return cmp.Compare(a.arrival, b.arrival) }

// Len returns the number of tickets in the line.
func (l *Line) Len() int { return len(l.tickets) }

func (l *Line) remove(t *Ticket) bool {
	i, found := slices.BinarySearchFunc(l.tickets, t, byArrival)
	if found {
		l.tickets = slices.Delete(l.tickets, i, i+1)
	}
	return found
}

// patience is how long a running ticket keeps its place. A slower one probably waits for another key, or its node has died.
func (l *Line) patience() time.Duration { return max(MinPatience, 4*l.took) }

// Join puts a new ticket at the end of the lines of its places, and makes it a candidate. A line may occur in only one place.
func (s *Lines) Join(t *Ticket, owner Owner, places []Place) {
	s.arrivals++
	*t = Ticket{State: Waits, owner: owner, places: places, arrival: s.arrivals}
	for _, p := range places {
		p.Line.tickets = append(p.Line.tickets, t)
		p.Line.check()
		t.compares = t.compares || p.Compared
	}
	s.Consider(t)
}

// Consider makes waiting tickets candidates for the next StartCandidates.
func (s *Lines) Consider(tickets ...*Ticket) {
	for _, t := range tickets {
		if t.State == Waits && !t.listed {
			t.listed = true
			s.candidates = append(s.candidates, t)
		}
	}
}

// StartCandidates starts the candidates that are ready and may run, the oldest first.
func (s *Lines) StartCandidates(now time.Time) {
	next := slices.DeleteFunc(s.candidates, func(t *Ticket) bool {
		t.listed = false
		return t.State != Waits || !t.owner.Ready()
	})
	slices.SortFunc(next, byArrival)
	for _, t := range next {
		if t.mayRun(now) {
			t.Start(now)
		}
	}
	s.candidates = nil
}

// lines visits the lines of the keys that t would lock if it started now.
func (t *Ticket) lines(now time.Time) iter.Seq[*Line] {
	return func(visit func(*Line) bool) {
		hot, some := t.owner.HotGroup(now)
		for _, p := range t.places {
			if (!some || p.Group != hot) && !visit(p.Line) {
				return
			}
		}
	}
}

// mayRun reports whether no line of t has a running ticket, or t is the oldest in each of them. So a waiting ticket keeps no key idle,
// and those that pass it cannot starve it.
func (t *Ticket) mayRun(now time.Time) bool {
	free, oldest := true, true
	for l := range t.lines(now) {
		free = free && len(l.running) == 0
		oldest = oldest && l.tickets[0] == t
		if !free && !oldest {
			return false
		}
	}
	return true
}

// Needs estimates the time that a waiting ticket needs: that of those ahead in its slowest line, and twice the usual time for itself.
func (t *Ticket) Needs(now time.Time) (most time.Duration) {
	for l := range t.lines(now) {
		ahead, _ := slices.BinarySearchFunc(l.tickets, t, byArrival)
		most = max(most, l.took*time.Duration(ahead+2))
	}
	return most
}

// Start lets a waiting ticket run, whatever its lines say.
func (t *Ticket) Start(now time.Time) {
	t.started = now
	hot, some := t.owner.HotGroup(now)
	for _, p := range t.places {
		if some && p.Group == hot {
			p.Line.remove(t)
		} else {
			p.Line.running = append(p.Line.running, t)
		}
	}
	t.wake(Runs, now)
}

// Outdate ends the wait of a ticket without a start.
func (t *Ticket) Outdate(now time.Time) { t.wake(Outdated, now) }

func (t *Ticket) wake(state State, now time.Time) {
	if t.State != Waits {
		panic("line: the wait of a ticket ends twice")
	}
	t.State = state
	t.owner.Wake(now)
}

// Leave ends a ticket. Those that this may let run become candidates.
func (s *Lines) Leave(t *Ticket, now time.Time) {
	t.State = Ended
	s.LeaveWave(t, now)
	for _, p := range t.places {
		s.release(p.Line, t, now)
	}
	t.places = nil
}

// ReleaseOverdue frees each line of t of the tickets that have run for longer than its patience.
func (s *Lines) ReleaseOverdue(t *Ticket, now time.Time) {
	for l := range t.lines(now) {
		for len(l.running) > 0 && now.Sub(l.running[0].started) >= l.patience() {
			s.release(l, l.running[0], now)
		}
	}
}

// release takes t out of l, if it is there. If t has had the key, the waiting tickets that compare the key are outdated.
func (s *Lines) release(l *Line, t *Ticket, now time.Time) {
	defer l.check()
	if !l.remove(t) {
		return
	}
	if i := slices.Index(l.running, t); i >= 0 {
		l.running = slices.Delete(l.running, i, i+1)
		l.took += (min(now.Sub(t.started), l.patience()) - l.took) / 8
		compared := func(p Place) bool { return p.Compared && p.Line == l }
		for _, other := range l.tickets {
			if other.State == Waits && other.compares && slices.ContainsFunc(other.places, compared) {
				other.Outdate(now)
			}
		}
		if len(l.running) == 0 {
			s.Consider(l.tickets...)
		}
	}
	if len(l.tickets) > 0 { // the oldest may run beside another
		s.Consider(l.tickets[0])
	}
}
