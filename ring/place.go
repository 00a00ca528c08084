package ring

import (
	"fmt"
	"slices"
)

// Place returns the placement of q partitions with n replicas each, or one on every eligible node if there are fewer than n. It
// starts from prev, the current placement, and moves few replicas. prev may be empty, and may name nodes that are not members.
// DESIGN.md lists the guarantees of the result.
//
// Place is a pure function: the same members in any order and the same prev give the same result on every machine. The result
// shares no memory with the arguments.
//
// Errors: ErrPartitions, ErrReplication, ErrTooManyMembers, ErrNodeID, ErrDuplicateNode, ErrNoCapacity,
// ErrPlacementSize.
func Place(q, n int, members []Member, prev Placement) (Placement, error) {
	s, err := newTask(q, n, members, prev)
	if err != nil {
		return Placement{}, err
	}
	preferences := preferenceLists(s.eligible, q)
	replicas := s.replicas(preferences)
	leaders := s.leaders(preferences, replicas)
	return s.assemble(replicas, leaders), nil
}

// task is one call of Place with valid arguments.
type task struct {
	eligible *eligibleNodes
	q        int // partitions
	degree   int // replicas of each partition
	limit    int // maximum replicas of a partition in one zone
	previous Placement
}

func newTask(q, n int, members []Member, prev Placement) (*task, error) {
	if err := checkPartitions(q); err != nil {
		return nil, err
	}
	if n < 1 {
		return nil, fmt.Errorf("%w: got %d", ErrReplication, n)
	}
	if got := len(prev.Replicas); got != 0 && got != q {
		return nil, fmt.Errorf("%w: %d, not %d", ErrPlacementSize, got, q)
	}
	f, err := newEligibleNodes(members)
	if err != nil {
		return nil, err
	}
	degree := min(n, len(f.nodes))
	return &task{eligible: f, q: q, degree: degree, limit: f.zoneLimit(degree), previous: prev}, nil
}

// fromPrevious returns an allocation with the replicas of the previous placement that are on eligible nodes.
func (s *task) fromPrevious(preferences [][]uint16) *allocation {
	a := newAllocation(rules{
		degree:      s.degree,
		preferences: preferences,
		zone:        s.eligible.zone,
		zoneNodes:   s.eligible.zoneNodes,
		zoneLimit:   s.limit,
		shares:      fairShares(s.eligible, s.q, s.degree, s.limit),
	})
	for p, nodes := range s.previous.Replicas {
		for _, id := range nodes {
			if v, ok := s.eligible.index[id]; ok {
				a.addPrevious(p, uint16(v))
			}
		}
	}
	return a
}

// replicas chooses the nodes of each partition. Their order has no meaning yet.
func (s *task) replicas(preferences [][]uint16) *allocation {
	a := s.fromPrevious(preferences)
	a.trim()
	a.balance()
	return a
}

// lightRatio is how many times the weight of a light replica another replica of its partition has.
const lightRatio = 100

// leaders chooses a leader for each partition among its replicas that are not light.
func (s *task) leaders(all [][]uint16, replicas *allocation) *allocation {
	preferences := make([][]uint16, s.q)
	table := make([]uint16, 0, s.q*s.degree)
	for p, nodes := range all {
		begin := len(table)
		for _, v := range nodes {
			if replicas.held[v].has(p) {
				table = append(table, v)
			}
		}
		preferences[p] = s.withoutLight(table[begin:len(table):len(table)])
	}
	a := newAllocation(rules{
		degree:      1,
		preferences: preferences,
		zone:        make([]int, len(s.eligible.nodes)),
		zoneNodes:   [][]uint16{nil}, // a single zone that is never full
		zoneLimit:   2,
		shares:      leaderShares(s.eligible, s.q),
	})
	for p := range preferences {
		leader := s.previous.Leader(PartitionID(p))
		if v, ok := s.eligible.index[leader]; ok && slices.Contains(preferences[p], uint16(v)) {
			a.addPrevious(p, uint16(v))
		}
	}
	a.balance()
	return a
}

// withoutLight deletes the light ones among the replicas of a partition.
func (s *task) withoutLight(replicas []uint16) []uint16 {
	var heaviest uint32
	for _, v := range replicas {
		heaviest = max(heaviest, s.eligible.nodes[v].Weight)
	}
	return slices.DeleteFunc(replicas, func(v uint16) bool { return s.eligible.nodes[v].Weight <= heaviest/lightRatio })
}

// assemble lists the leader of each partition first, then the previous replicas in their old order, then new ones by preference. Light
// replicas come last.
func (s *task) assemble(replicas, leaders *allocation) Placement {
	rows := make([][]NodeID, s.q)
	table := make([]NodeID, 0, s.q*s.degree)
	for p := range rows {
		begin := len(table)
		add := func(v int) {
			id := s.eligible.nodes[v].ID
			if replicas.held[v].has(p) && !slices.Contains(table[begin:], id) {
				table = append(table, id)
			}
		}
		add(int(leaders.holders[p][0]))
		for _, id := range s.previous.replicas(PartitionID(p)) {
			if v, ok := s.eligible.index[id]; ok && slices.Contains(leaders.preferences[p], uint16(v)) {
				add(v)
			}
		}
		for _, v := range leaders.preferences[p] {
			add(int(v))
		}
		for i := 0; len(table)-begin < s.degree; i++ {
			add(int(replicas.preferences[p][i]))
		}
		rows[p] = table[begin:len(table):len(table)]
	}
	return Placement{Replicas: rows}
}
