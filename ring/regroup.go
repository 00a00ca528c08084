package ring

import (
	"cmp"
	"slices"
)

// Regroup returns a placement in which each node shares partitions with few others. The nodes form a circle, and the neighbors of a
// partition's leader follow it. Leaders stay where prev has them, as far as their shares allow, but most followers may move. If the circle
// is no improvement, the result is that of Place.
//
// Neither Place nor Regroup changes the result. Arguments, purity and errors are those of Place.
func Regroup(q, n int, members []Member, prev Placement) (Placement, error) {
	best, err := Place(q, n, members, prev)
	if err != nil {
		return Placement{}, err
	}
	// Correcting the shares can move a leader, and the next round then starts from other leaders. Only a placement that another round does
	// not improve is stable. The loop ends because the cost falls.
	for {
		next, err := placeOnCircle(q, n, members, best)
		if err != nil {
			return Placement{}, err
		}
		if next.Coupling().cost() >= best.Coupling().cost() {
			return best, nil
		}
		if slices.EqualFunc(best.Replicas, next.Replicas, func(a, b []NodeID) bool { return a[0] == b[0] }) {
			return next, nil // a round depends only on the leaders, so another one would repeat this one
		}
		best = next
	}
}

// placeOnCircle gives the leaders of prev their neighbors as followers, and corrects the shares. prev is a result of Place for members.
func placeOnCircle(q, n int, members []Member, prev Placement) (Placement, error) {
	s, err := newTask(q, n, members, prev)
	if err != nil {
		return Placement{}, err
	}
	nearest := s.eligible.byDistance()
	preferences := make([][]uint16, q)
	leaders := make([]uint16, q)
	turns := make([]int, len(nearest)) // by node: the partitions that it leads so far
	s.previous = Placement{Replicas: make([][]NodeID, q)}
	for p := range q {
		leader := s.eligible.index[prev.Replicas[p][0]]
		leaders[p], preferences[p] = uint16(leader), nearest[leader]
		s.previous.Replicas[p] = s.team(nearest[leader], turns[leader])
		turns[leader]++
	}

	// Followers make up for unequal shares, and the nearest nodes replace them. Place moves a leader's replica only if that is not enough.
	a := s.fromPrevious(preferences)
	a.pinned = leaders
	a.rebalance(rebalancePass{isSource: a.aboveCeiling, priority: a.fillFloor})
	a.rebalance(rebalancePass{isSource: a.aboveCeiling, priority: a.fillCeiling})
	a.rebalance(rebalancePass{isSource: a.aboveFloor, priority: a.fillFloor})
	for p, holders := range a.holders {
		for i, v := range holders {
			s.previous.Replicas[p][i] = s.eligible.nodes[v].ID
		}
	}
	return Place(q, n, members, s.previous)
}

// team returns the replicas of a partition: the first of the nodes that the zone limit permits. turn rotates the followers. The first one
// campaigns first, so the partitions of a failed leader go to all its followers.
func (s *task) team(nodes []uint16, turn int) []NodeID {
	team := make([]NodeID, 0, s.degree)
	inZone := make(map[int]int)
	for i := 0; len(team) < s.degree; i++ {
		if zone := s.eligible.zone[nodes[i]]; inZone[zone] < s.limit {
			inZone[zone]++
			team = append(team, s.eligible.nodes[nodes[i]].ID)
		}
	}
	first := 1 + turn%max(1, s.degree-1)
	return slices.Concat(team[:1], team[first:], team[1:first])
}

// circle returns the first node of each zone, then the second of each zone, and so on. Zones are in the order of their names.
func (f *eligibleNodes) circle() []uint16 {
	rank := make([]int, len(f.nodes)) // by node: its position in its zone
	for _, nodes := range f.zoneNodes {
		for i, v := range nodes {
			rank[v] = i
		}
	}
	circle := slices.Concat(f.zoneNodes...)
	slices.SortFunc(circle, func(u, v uint16) int {
		return cmp.Or(cmp.Compare(rank[u], rank[v]), cmp.Compare(f.nodes[u].Zone, f.nodes[v].Zone))
	})
	return circle
}

// byDistance returns, for each node, all nodes by their distance on the circle: itself, its right neighbor, its left one, and so on.
func (f *eligibleNodes) byDistance() [][]uint16 {
	circle := f.circle()
	n := len(circle)
	lists := make([][]uint16, n)
	for i, v := range circle {
		list := append(make([]uint16, 0, n+1), v)
		for d := 1; len(list) < n; d++ {
			list = append(list, circle[(i+d)%n], circle[(i-d+n)%n])
		}
		lists[v] = list[:n] // if n is even, both directions end at the same node
	}
	return lists
}
