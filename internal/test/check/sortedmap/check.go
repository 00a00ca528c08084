package sortedmap

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// ErrUndecided is returned when the search for an order has reached its limit.
var ErrUndecided = errors.New("the search for an order reached its limit")

const never time.Duration = math.MaxInt64

// Check returns an error if the history is not strictly serializable. The error shows where the longest order ends. The transactions
// may be in any order. The search ends with ErrUndecided after it has executed maxSteps transactions.
func Check(history []Txn, maxSteps int) error {
	s := search{stepsLeft: maxSteps, visited: make(map[string]bool), entries: make(map[entry]uint64), furthest: position{next: -1}}
	for _, t := range history {
		if t.Response.Status == Unknown {
			t.Return, t.Response = never, Response{}
		}
		if t.Response.Status != Unknown || !t.onlyReads() {
			s.txns = append(s.txns, t)
		}
	}
	slices.SortStableFunc(s.txns, func(a, b Txn) int { return cmp.Compare(a.Call, b.Call) })
	switch {
	case s.completes(position{}):
		return nil
	case s.stepsLeft < 0:
		return ErrUndecided
	}
	return fmt.Errorf("%d transactions with ranges are not strictly serializable: %s", len(history), s.explain())
}

// search is a depth-first search for an order, as by Wing and Gong (1993). Like that of Lowe (2017) it visits no position twice.
type search struct {
	txns      []Txn // by call
	stepsLeft int
	visited   map[string]bool
	entries   map[entry]uint64 // numbers them for the keys of visited
	furthest  position
}

// position is the beginning of an order. It has the transactions before next that are not open.
type position struct {
	state state
	next  int
	open  []int // those that may come next, by return. So unknown outcomes are tried last
	last  *ordered
}

// ordered is a transaction of an order, with those before it.
type ordered struct {
	txn    int
	before *ordered
}

// admit opens the transactions that were called before any open one returned. It returns that time, the latest at which the next
// transaction can execute.
func (s *search) admit(p *position) time.Duration {
	for ; ; p.next++ {
		now := never
		if len(p.open) > 0 {
			now = s.txns[p.open[0]].Return
		}
		if p.next == len(s.txns) || s.txns[p.next].Call > now {
			return now
		}
		i := len(p.open)
		for i > 0 && s.txns[p.open[i-1]].Return > s.txns[p.next].Return {
			i--
		}
		p.open = slices.Insert(p.open, i, p.next)
	}
}

// completes reports whether an order begins with p.
func (s *search) completes(p position) bool {
	now := s.admit(&p)
	if now == never { // only unknown outcomes are left
		return true
	}
	if !s.visit(p) {
		return false
	}
	// A read that is right as things are can come next: no order is lost by that, so nothing else needs to be tried.
	for i, t := range p.open {
		if x := (execution{state: p.state}); s.txns[t].onlyReads() && s.step() && x.explains(&s.txns[t]) {
			return s.completes(p.then(i, p.state))
		}
	}
	for i, t := range p.open {
		if !s.step() {
			return false
		}
		for _, next := range p.state.after(&s.txns[t], now) {
			useless := s.txns[t].Response.Status == Unknown && slices.Equal(next, p.state)
			if !useless && s.completes(p.then(i, next)) {
				return true
			}
		}
	}
	return false
}

// then returns the position after the i-th open transaction.
func (p position) then(i int, next state) position {
	return position{state: next, next: p.next, open: slices.Concat(p.open[:i], p.open[i+1:]), last: &ordered{p.open[i], p.last}}
}

func (s *search) step() bool {
	s.stepsLeft--
	return s.stepsLeft >= 0
}

// visit reports whether p is new.
func (s *search) visit(p position) bool {
	key := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(p.next)), uint64(len(p.open)))
	for _, t := range p.open {
		key = binary.AppendUvarint(key, uint64(t))
	}
	for _, e := range p.state {
		if s.entries[e] == 0 {
			s.entries[e] = uint64(len(s.entries) + 1)
		}
		key = binary.AppendUvarint(key, s.entries[e])
	}
	if s.visited[string(key)] {
		return false
	}
	s.visited[string(key)] = true
	if s.answered(p) > s.answered(s.furthest) {
		s.furthest = p
	}
	return true
}

// answered returns how many transactions of known outcome p has ordered.
func (s *search) answered(p position) int {
	n := p.next
	for _, t := range p.open {
		if s.txns[t].Response.Status != Unknown {
			n--
		}
	}
	return n
}

// explain describes the furthest position.
func (s *search) explain() string {
	const shown = 12
	p := s.furthest
	var before, open []string
	for o := p.last; o != nil && len(before) < shown; o = o.before {
		before = append(before, "\n  "+s.txns[o.txn].String())
	}
	slices.Reverse(before)
	for _, t := range p.open {
		open = append(open, "\n  "+s.txns[t].String())
	}
	items := (&execution{state: p.state}).scan(Op{})
	return fmt.Sprintf("the longest order ends with%s\nThen the map is %v, and the first of these cannot follow, even after the others:%s",
		strings.Join(before, ""), items, strings.Join(open, ""))
}
