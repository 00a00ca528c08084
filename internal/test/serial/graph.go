package serial

// graph has transactions and hubs as nodes. Its edges are sorted by the node that they leave.
type graph struct {
	first []int32 // by node: index of its first edge; has one more entry than there are nodes
	edges []edge
}

// newGraph sorts the edges by a stable counting sort.
func newGraph(nodes int, edges []edge) *graph {
	g := &graph{make([]int32, nodes+1), make([]edge, len(edges))}
	for i := range edges {
		g.first[edges[i].from+1]++
	}
	for u := range nodes {
		g.first[u+1] += g.first[u]
	}
	next := append([]int32(nil), g.first[:nodes]...)
	for i := range edges {
		u := edges[i].from
		g.edges[next[u]] = edges[i]
		next[u]++
	}
	return g
}

func (g *graph) nodes() int { return len(g.first) - 1 }

// out returns the edges that leave u.
func (g *graph) out(u int32) []edge { return g.edges[g.first[u]:g.first[u+1]] }

// components numbers the strongly connected components, for edges of the given kinds only. Nodes with the same number reach
// each other. No edge leads to a higher number. There is no cycle if count, the number of components, equals the number of
// nodes.
func (g *graph) components(of kinds) (number []int32, count int32) {
	t := &tarjan{graph: g, kinds: of, index: make([]int32, g.nodes()), low: make([]int32, g.nodes()), number: make([]int32, g.nodes())}
	// Visit late transactions first. Then the numbers roughly follow time, which keeps searches that are limited by them short.
	for u := int32(g.nodes()) - 1; u >= 0; u-- {
		if t.index[u] == 0 {
			t.visit(u)
		}
	}
	return t.number, t.count
}

// tarjan is the state of Tarjan's algorithm (1972).
type tarjan struct {
	*graph
	kinds  kinds
	index  []int32 // order of the visits, from 1; 0 means not visited
	low    []int32 // the lowest index on the stack that is known to be reachable
	number []int32 // absent while on the stack
	stack  []int32
	visits int32
	count  int32
}

// visit recurses up to the length of the longest path. That takes about 100 bytes of stack for each transaction.
func (t *tarjan) visit(u int32) {
	t.visits++
	t.index[u], t.low[u] = t.visits, t.visits
	t.stack = append(t.stack, u)
	t.number[u] = absent
	out := t.out(u)
	for i := range out {
		if out[i].kind&t.kinds == 0 {
			continue
		}
		switch v := out[i].to; {
		case t.index[v] == 0:
			t.visit(v)
			t.low[u] = min(t.low[u], t.low[v])
		case t.number[v] == absent: // still on the stack
			t.low[u] = min(t.low[u], t.index[v])
		}
	}
	if t.low[u] == t.index[u] {
		t.complete(u)
	}
}

// complete removes a component from the stack. u is the node of it that was visited first.
func (t *tarjan) complete(u int32) {
	for {
		v := t.stack[len(t.stack)-1]
		t.stack = t.stack[:len(t.stack)-1]
		t.number[v] = t.count
		if v == u {
			t.count++
			return
		}
	}
}
