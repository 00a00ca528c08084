package serial

import "slices"

// level says which edges a cycle of one anomaly may have.
type level struct {
	anomaly  Anomaly
	realtime Anomaly // the anomaly if one more edge is of real time
	kinds    kinds
	rws      int // maximum number of rw edges: 0, 1 or many
}

const many = 2

// state is a node, and at levels with one rw edge whether the path has used it.
type state = int32

func at(node int32) state  { return 2 * node }
func nodeOf(s state) int32 { return s / 2 }

// step returns the state after e, and whether the path may use e in state s.
func (l level) step(s state, e *edge) (state, bool) {
	switch used := s % 2; {
	case e.kind&l.kinds == 0:
		return 0, false
	case e.kind != rw || l.rws == many:
		return at(e.to) + used, true
	case l.rws == 0 || used == 1:
		return 0, false
	default:
		return at(e.to) + 1, true
	}
}

// search finds shortest paths in a graph. It reuses its memory for many searches.
type search struct {
	*graph
	via    []int32 // by state: edge by which it was reached
	prev   []state // by state: the previous state
	seen   []int32 // by state: the last search that reached it
	paths  int32
	budget int // edges that may still be followed; when it is used up, callers stop searching for shorter paths
}

// searchBudget limits the search for one history to about a second. When it is used up, the report may have a longer cycle than
// necessary, or G2 instead of G-single. Whether there is a finding does not depend on it.
const searchBudget = 1 << 26

func newSearch(g *graph) *search {
	n := 2 * g.nodes()
	return &search{graph: g, via: make([]int32, n), prev: make([]state, n), seen: make([]int32, n), budget: searchBudget}
}

// path returns a shortest path at level l from a node to any goal, which may be the node itself. It uses only nodes for which
// may is true, and has 1 to limit edges. It returns nil if there is none.
func (s *search) path(l level, from int32, may, goal func(int32) bool, limit int) []edge {
	s.paths++
	frontier, next := []state{at(from)}, []state(nil)
	for length := 1; length <= limit && len(frontier) > 0; length++ {
		next = next[:0]
		for _, st := range frontier {
			var found bool
			if next, found = s.expand(l, st, may, goal, next); found {
				return s.trace(at(from), next[len(next)-1])
			}
		}
		frontier, next = next, frontier
	}
	return nil
}

// expand appends the new states that are one edge after st to next. It stops at a goal, which is then the last one.
func (s *search) expand(l level, st state, may, goal func(int32) bool, next []state) ([]state, bool) {
	u := nodeOf(st)
	for i := s.first[u]; i < s.first[u+1]; i++ {
		s.budget--
		e := &s.edges[i]
		to, ok := l.step(st, e)
		if !ok || s.seen[to] == s.paths || !may(e.to) {
			continue
		}
		s.seen[to], s.via[to], s.prev[to] = s.paths, i, st
		next = append(next, to)
		if goal(e.to) {
			return next, true
		}
	}
	return next, false
}

// trace returns the path that led to a state.
func (s *search) trace(from, to state) []edge {
	var path []edge
	for {
		path = append(path, s.edges[s.via[to]])
		if to = s.prev[to]; to == from {
			break
		}
	}
	slices.Reverse(path)
	return path
}
