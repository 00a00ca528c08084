package line

import "slices"

// check panics if l breaks an invariant. It looks only at the running tickets and at both ends, so a long line costs no more.
func (l *Line) check() {
	if n := len(l.tickets); n > 1 && l.tickets[n-2].arrival >= l.tickets[n-1].arrival {
		panic("line: a ticket is in a line twice, or out of order")
	}
	for _, t := range l.running {
		if _, found := slices.BinarySearchFunc(l.tickets, t, byArrival); !found || t.State != Runs {
			panic("line: a key is held by a ticket that does not run in its line")
		}
	}
	if len(l.tickets) > 0 && l.tickets[0].State == Ended {
		panic("line: a ticket that has left is the first of a line")
	}
}

// CheckLen panics if l has more tickets than its key has writers, as its owner counts them.
func (l *Line) CheckLen(writers int) {
	if len(l.tickets) > writers {
		panic("line: a line has a ticket that has left")
	}
}
