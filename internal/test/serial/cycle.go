package serial

// levelsOf returns the anomalies that are cycles, the most severe first. Each level includes the edges of the one before.
func levelsOf() []level {
	return []level{
		{G0, G0Realtime, ww, 0},
		{G1c, G1cRealtime, ww | wr, 0},
		{GSingle, GSingleRealtime, ww | wr | rw, 1},
		{G2, G2Realtime, ww | wr | rw, many},
	}
}

// findCycle finds the most severe cycle of dependencies. If there is none, it looks for cycles with an edge of real time.
func (c *checker) findCycle() {
	g := newGraph(len(c.txns)+c.hubs, c.edges)
	number, count := g.components(ww | wr | rw)
	if int(count) < g.nodes() {
		c.findDependencyCycle(g, number)
	} else {
		c.findRealtimeCycle(g, number)
	}
}

// findDependencyCycle reports a cycle. number has the components of the graph. A cycle found at the first level that has one
// belongs to that level, because the earlier levels have none.
func (c *checker) findDependencyCycle(g *graph, number []int32) {
	s := newSearch(g)
	levels := levelsOf()
	var order []int32
	for _, l := range levels[:2] {
		var count int32
		if order, count = g.components(l.kinds); int(count) < g.nodes() {
			c.noteCycle(l.anomaly, c.shortestCycle(s, l, order))
			return
		}
	}
	if path := c.shortestSingle(s, levels[1], number, order); path != nil {
		c.noteCycle(GSingle, path)
		return
	}
	c.noteCycle(G2, c.shortestCycle(s, levels[3], number))
}

// shortestCycle searches from every transaction for a path back to it, within its component.
func (c *checker) shortestCycle(s *search, l level, number []int32) []edge {
	sizes := make([]int32, s.nodes())
	for _, n := range number {
		sizes[n]++
	}
	var best []edge
	for u := range int32(len(c.txns)) {
		if sizes[number[u]] == 1 {
			continue
		}
		may := func(v int32) bool { return number[v] == number[u] }
		back := func(v int32) bool { return v == u }
		if path := s.path(l, u, may, back, shorterThan(best, s.nodes())); path != nil {
			best = path
		}
		if len(best) == 2 || best != nil && s.budget <= 0 {
			break
		}
	}
	return best
}

// shortestSingle searches for an rw edge from u to v with a path back at level l. That level has no cycle, and order never
// rises along its edges. So order must rise along the rw edge, and the path can only use nodes with an order between the two.
func (c *checker) shortestSingle(s *search, l level, number, order []int32) []edge {
	var best []edge
	for i := range s.edges {
		e := &s.edges[i]
		u, v := e.from, e.to
		if e.kind != rw || number[u] != number[v] || order[u] > order[v] {
			continue
		}
		may := func(w int32) bool { return order[w] >= order[u] }
		back := func(w int32) bool { return w == u }
		if path := s.path(l, v, may, back, shorterThan(best, s.nodes())-1); path != nil {
			best = append([]edge{*e}, path...)
		}
		if len(best) == 2 || s.budget <= 0 {
			break
		}
	}
	return best
}

// shorterThan returns the length limit for a search that must improve on best. best may be nil.
func shorterThan(best []edge, nodes int) int {
	if best == nil {
		return nodes
	}
	return len(best) - 1
}

// noteCycle reports a cycle of dependencies.
func (c *checker) noteCycle(a Anomaly, cycle []edge) {
	cycle = c.straighten(cycle)
	if turned := c.straighten(append(cycle[1:], cycle[0])); len(turned) < len(cycle) {
		cycle = turned // the last edge and the first can be joined, too
	}
	ts := make([]int32, len(cycle))
	for i := range cycle {
		ts[i] = cycle[i].from
	}
	c.found.note(a, c.sublist(ts...), func() []string { return c.sayPath(cycle) })
}

// straighten joins successive edges that follow from one list. The graph has only edges between neighbours in a list, and hubs;
// a report is shorter without the transactions in between. A path starts and ends at transactions, not at hubs.
func (c *checker) straighten(path []edge) []edge {
	out := path[:1:1]
	for _, e := range path[1:] {
		last := &out[len(out)-1]
		if joined, ok := c.join(last, &e); ok {
			*last = joined
		} else {
			out = append(out, e)
		}
	}
	return out
}

// join returns an edge that follows from e and then f, if there is one. It must not lead back to its start.
func (c *checker) join(e, f *edge) (edge, bool) {
	if e.key != f.key || e.from == f.to {
		return edge{}, false
	}
	k := c.keys[e.key]
	j := edge{e.from, f.to, e.key, rw, e.before, f.after}
	switch {
	case e.kind == rw && f.kind == ww:
		return j, !k.precedes(f.after, e.before)
	case e.kind == ww && f.kind != rw:
		j.kind = f.kind
		return j, !k.precedes(f.after, k.appends[e.before].pos)
	}
	return edge{}, false
}
