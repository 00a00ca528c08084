package script

import (
	"math/bits"

	lua "github.com/yuin/gopher-lua"
)

// sorter is table.sort: a quicksort with the median of three. It compares and swaps in the order of Lua 5.1, because that decides where
// equal elements end.
type sorter struct {
	call  *frame
	table *lua.LTable
	order lua.LValue // nil for "<"
	// One comparison in every log2(n) counts as instructions. So a script can sort any table that it can fill.
	comparisons, countEvery int
}

func (r *run) tableSort(l *frame) int {
	s := sorter{call: l, table: checkTable(l, 1), order: l.arg(2)}
	if s.order != lua.LNil && s.order.Type() != lua.LTFunction {
		l.failType(2, lua.LTFunction)
	}
	s.countEvery = bits.Len(uint(s.table.Len()))
	l.levels += s.countEvery // the recursion of sort
	s.sort(1, s.table.Len())
	return 0
}

func (s *sorter) at(i int) lua.LValue { return element(s.table, i) }

func (s *sorter) less(a, b lua.LValue) (less bool) {
	r := s.call.run
	before := r.instructions
	r.work(1)
	if s.order == lua.LNil {
		less = r.less(a, b, false)
	} else {
		less = lua.LVAsBool(r.apply(s.order, a, b))
	}
	if s.comparisons%s.countEvery != 0 {
		r.instructions = before
	}
	s.comparisons++
	return less
}

func (s *sorter) swap(i, j int) {
	a, b := s.at(i), s.at(j)
	s.call.run.rawSet(s.table, lua.LNumber(i), b)
	s.call.run.rawSet(s.table, lua.LNumber(j), a)
}

// arrange puts two elements in order, and reports whether it has swapped them.
func (s *sorter) arrange(i, j int) bool {
	wrong := s.less(s.at(j), s.at(i))
	if wrong {
		s.swap(i, j)
	}
	return wrong
}

func (s *sorter) sort(first, last int) {
	for first < last {
		middle := (first + last) / 2
		s.arrange(first, last)
		if middle > first && !s.arrange(first, middle) {
			s.arrange(middle, last)
		}
		if last-first < 3 {
			return
		}
		if split := s.partition(first, middle, last); split-first < last-split {
			s.sort(first, split-1)
			first = split + 1
		} else {
			s.sort(split+1, last)
			last = split - 1
		}
	}
}

// partition moves the middle element to its final position, and returns that.
func (s *sorter) partition(first, middle, last int) int {
	pivot := s.at(middle)
	s.swap(middle, last-1)
	for up, down := first+1, last-2; ; up, down = up+1, down-1 {
		for ; s.less(s.at(up), pivot); up++ {
			s.checkOrder(up <= last)
		}
		for ; s.less(pivot, s.at(down)); down-- {
			s.checkOrder(down >= first)
		}
		if down < up {
			s.swap(last-1, up)
			return up
		}
		s.swap(up, down)
	}
}

func (s *sorter) checkOrder(valid bool) {
	if !valid {
		s.call.fail("invalid order function for sorting")
	}
}
