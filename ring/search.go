package ring

// search finds chains of moves: node u gives its slot in one partition to v, v gives its slot in another partition to w, and so on.
// A chain starts at a source or an incomplete partition and ends at a target. This is the augmenting path search of a minimum cost
// flow, with two simplifications:
//
//   - A move costs 1 if it copies data, else 0. So the search is a breadth-first search with two queues, and always ends.
//   - In one chain, only one move between zones may use a partition. So the zone limit holds after the whole chain.
//
// The vertices are the nodes and, after them, the partitions. Nodes that can leave a partition lead to its vertex, which leads to
// all nodes whose zone has room in it. A move within a full zone leads from node to node directly.
type search struct {
	a    *allocation
	pass rebalancePass

	nodes  int
	dist   []int    // by vertex: its distance, or unreached
	done   []bool   // by vertex: it was expanded
	from   []int    // by vertex: the node that loses a slot, or none
	via    []int    // by node: the partition in which it gains a slot, or none at the start of a chain
	isNew  []bool   // by partition: the slot to lose was not in the previous placement
	levels [2][]int // vertices at the current distance and at the next one
}

const (
	unreached = int(^uint(0) >> 1)
	none      = -1
)

func newSearch(a *allocation, pass rebalancePass) *search {
	vertices := len(a.count) + len(a.holders)
	return &search{
		a: a, pass: pass,
		nodes: len(a.count),
		dist:  make([]int, vertices),
		done:  make([]bool, vertices),
		from:  make([]int, vertices),
		via:   make([]int, len(a.count)),
		isNew: make([]bool, len(a.holders)),
	}
}

// next finds a cheapest chain and makes its moves. It returns false if there is none.
func (s *search) next() bool {
	s.reset()
	end, found := s.findCheapest()
	if found {
		s.apply(end)
	}
	return found
}

// reset starts a search: sources and incomplete partitions have distance 0.
func (s *search) reset() {
	for i := range s.dist {
		s.dist[i], s.done[i], s.from[i] = unreached, false, none
	}
	for v := range s.via {
		s.via[v] = none
	}
	clear(s.isNew)
	s.levels[0], s.levels[1] = s.levels[0][:0], s.levels[1][:0]
	for p := range s.a.holders {
		if s.a.incomplete(p) {
			s.dist[s.nodes+p] = 0
			s.levels[0] = append(s.levels[0], s.nodes+p)
		}
	}
	for _, v := range s.a.sources(s.pass) {
		s.dist[v] = 0
		s.levels[0] = append(s.levels[0], int(v))
	}
}

// findCheapest returns the target at the end of a cheapest chain, of those one with the highest priority.
func (s *search) findCheapest() (end int, found bool) {
	for d := 0; len(s.levels[0]) > 0; d++ {
		end, best := s.expandLevel(d)
		if best != notTarget {
			return end, true
		}
		s.levels[0], s.levels[1] = s.levels[1], s.levels[0][:0]
	}
	return 0, false
}

// expandLevel expands the vertices at distance d and returns the target with the highest priority among them.
func (s *search) expandLevel(d int) (end int, best priority) {
	for i := 0; i < len(s.levels[0]); i++ { // the loop appends to the level
		x := s.levels[0][i]
		if s.done[x] || s.dist[x] != d {
			continue
		}
		s.done[x] = true
		if x >= s.nodes {
			s.expandPartition(x - s.nodes)
			continue
		}
		if r := s.pass.priority(uint16(x)); r != notTarget && (best == notTarget || r < best) {
			end, best = x, r
		}
		if best == highPriority {
			return end, best
		}
		s.expandNode(x)
	}
	return end, best
}

// expandNode reaches everything that u's slots can go to.
func (s *search) expandNode(u int) {
	s.a.held[u].each(func(p int) {
		if s.a.isPinned(p, uint16(u)) {
			return
		}
		s.reachPartition(p, u)
		if !s.a.zoneHasRoom(p, uint16(u)) {
			s.expandWithinZone(p, u)
		}
	})
}

// reachPartition records that u can lose its slot in p. A slot that was not in the previous placement is preferred: its copy is
// already paid for, whichever node gets it.
func (s *search) reachPartition(p, u int) {
	x, d := s.nodes+p, s.dist[u]
	moved := s.a.copyCost(p, uint16(u)) > 0
	if s.done[x] || d > s.dist[x] || d == s.dist[x] && (s.isNew[p] || !moved) {
		return
	}
	if s.dist[x] == d && s.from[x] == none {
		return // p has an empty slot
	}
	s.from[x], s.isNew[p] = u, moved
	s.push(x, d, 0)
}

// expandPartition reaches all nodes whose zone has room in p.
func (s *search) expandPartition(p int) {
	for _, v := range s.a.preferences[p] {
		if !s.a.held[v].has(p) && s.a.zoneHasRoom(p, v) {
			s.reachNode(p, s.from[s.nodes+p], v, s.dist[s.nodes+p], s.isNew[p])
		}
	}
}

// expandWithinZone reaches the other nodes of u's zone, which is full in p: they can only replace a holder of the same zone.
func (s *search) expandWithinZone(p, u int) {
	moved := s.a.copyCost(p, uint16(u)) > 0
	for _, v := range s.a.zoneNodes[s.a.zone[u]] {
		if !s.a.held[v].has(p) {
			s.reachNode(p, u, v, s.dist[u], moved)
		}
	}
}

// reachNode records that v can get u's slot in p, or an empty one if u is none. d is the distance before the move.
func (s *search) reachNode(p, u int, v uint16, d int, moved bool) {
	cost := s.a.copyCost(p, v)
	if moved {
		cost = 0
	}
	if d+cost < s.dist[v] {
		s.from[v], s.via[v] = u, p
		s.push(int(v), d, cost)
	}
}

func (s *search) push(x, d, cost int) {
	s.dist[x] = d + cost
	s.levels[cost] = append(s.levels[cost], x)
}

// apply makes the moves of the chain that ends at v, the last one first.
func (s *search) apply(v int) {
	for v != none && s.via[v] != none {
		p, u := s.via[v], s.from[v]
		if u != none {
			s.a.drop(p, uint16(u))
		}
		s.a.add(p, uint16(v))
		v = u
	}
}
