package line

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// ready is an owner that the lines may always start.
type ready struct{}

func (ready) Ready() bool                                 { return true }
func (ready) HotGroup(time.Time) (ring.PartitionID, bool) { return 0, false }
func (ready) Wake(time.Time)                              {}

func join(s *Lines, lines ...*Line) *Ticket {
	t := &Ticket{}
	var places []Place
	for _, l := range lines {
		places = append(places, Place{Line: l})
	}
	s.Join(t, ready{}, places)
	return t
}

func TestBrokenInvariantPanics(t *testing.T) {
	var now time.Time
	for name, breakIt := range map[string]func(s *Lines, l *Line, runs, waits *Ticket){
		"a second place in a line":     func(s *Lines, l *Line, _, _ *Ticket) { join(s, l, l) },
		"a second start":               func(_ *Lines, _ *Line, runs, _ *Ticket) { runs.Start(now) },
		"a holder outside of the line": func(s *Lines, l *Line, runs, waits *Ticket) { l.remove(runs); s.Leave(waits, now) },
		"a ticket that stays":          func(s *Lines, _ *Line, runs, waits *Ticket) { waits.State = Ended; s.Leave(runs, now) },
	} {
		t.Run(name, func(t *testing.T) {
			s, l := &Lines{}, &Line{}
			runs, waits := join(s, l), join(s, l)
			s.StartCandidates(now)
			defer func() {
				if recover() == nil {
					t.Error("nothing has noticed it")
				}
			}()
			breakIt(s, l, runs, waits)
		})
	}
}

func TestOneCommonRequestTiesTwoProgramsForAWhile(t *testing.T) {
	var s Lines
	var a, b Line
	var now time.Time
	familyOf := func(lines ...*Line) uint64 {
		ticket := join(&s, lines...)
		s.StartCandidates(now)
		s.JoinWave(ticket)
		s.Leave(ticket, now)
		return ticket.family
	}
	related := func() bool { return familyOf(&a) == familyOf(&b) }
	if related() {
		t.Error("keys that were never written together are one family")
	}
	familyOf(&a, &b)
	if !related() {
		t.Error("keys that were written together are two families")
	}
	for range familyAge / 2 {
		related()
	}
	if related() {
		t.Error("the keys stay one family")
	}
}
