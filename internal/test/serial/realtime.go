package serial

import "math"

// findRealtimeCycle finds a path of dependencies from a transaction to one that had returned before the first was invoked.
// Cycles with one edge of real time are enough: if a cycle has two, A → B and C → D, then A → D or C → B holds too and gives a shorter
// cycle.
//
// The graph has no cycle. number has its components, so no edge leads to a higher number.
func (c *checker) findRealtimeCycle(g *graph, number []int32) {
	nodes := make([]int32, len(number))
	for u, n := range number {
		nodes[n] = int32(u)
	}
	for _, l := range levelsOf() {
		if late := c.lateComers(g, nodes, l); len(late) > 0 {
			c.noteRealtime(l, c.shortestLate(newSearch(g), l, late))
			return
		}
	}
}

// lateComers returns the transactions with a path at level l to one that had returned before they were invoked. No edge leads
// forwards in nodes, so one pass computes the earliest return that each node can reach.
func (c *checker) lateComers(g *graph, nodes []int32, l level) []int32 {
	earliest := make([]Time, 2*len(nodes)) // by state: the earliest return of all reachable nodes but itself
	for i := range earliest {
		earliest[i] = Never
	}
	var late []int32
	for _, u := range nodes {
		for s := at(u); s < at(u+1); s++ {
			earliest[s] = c.earliestAfter(g, l, s, earliest)
		}
		if earliest[at(u)] < c.invoked(u) {
			late = append(late, u)
		}
	}
	return late
}

// earliestAfter returns the earliest return of all nodes that st reaches, from the values of the next states.
func (c *checker) earliestAfter(g *graph, l level, st state, earliest []Time) Time {
	first := Never
	out := g.out(nodeOf(st))
	for i := range out {
		if to, ok := l.step(st, &out[i]); ok {
			first = min(first, earliest[to], c.returned(out[i].to))
		}
	}
	return first
}

// shortestLate returns the shortest path from one of late to a transaction that had returned before.
func (c *checker) shortestLate(s *search, l level, late []int32) []edge {
	all := func(int32) bool { return true }
	var best []edge
	for _, u := range late {
		gone := func(v int32) bool { return c.returned(v) < c.invoked(u) }
		if path := s.path(l, u, all, gone, shorterThan(best, s.nodes())); path != nil {
			best = path
		}
		if len(best) == 1 || best != nil && s.budget <= 0 {
			break
		}
	}
	return best
}

// noteRealtime reports a path whose last transaction returned before its first one was invoked.
func (c *checker) noteRealtime(l level, path []edge) {
	path = c.straighten(path)
	ts := []int32{path[0].from}
	for i := range path {
		ts = append(ts, path[i].to)
	}
	last := ts[len(ts)-1]
	c.found.note(l.realtime, c.sublist(ts...), func() []string {
		return append(c.sayPath(path), c.sayRealtime(last, ts[0]))
	})
}

// invoked returns the invocation of u. For a hub it is before all others, so that a hub is never in lateComers.
func (c *checker) invoked(u int32) Time {
	if int(u) >= len(c.txns) {
		return math.MinInt64
	}
	return c.txns[u].Invoked
}

// returned returns the time at which u had certainly taken effect, Never for a hub.
func (c *checker) returned(u int32) Time {
	if int(u) >= len(c.txns) {
		return Never
	}
	return c.txns[u].end()
}
