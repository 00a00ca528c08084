package meta

import (
	"cmp"
	"slices"

	"github.com/ringkv/ringkv/ring"
)

// A member is absent while it is down or draining. When it returns, it gets the partitions that it had (State.Former). Where no copy
// has replaced its replica, nothing is copied. Where one has, the partition costs one copy, as any other would. So the rule needs no
// look at the groups.
//
// A replica that returns to the placement gets a new ID, since its group may have removed the old one. If the old one is still a member,
// the leader keeps it instead: see replica.NextAction.

func (n *Node) absent() bool { return n.State == Draining || n.Down && n.State != Left }

// placeWithout notes the partitions of a member that has become absent, and places them on the others.
func (s *State) placeWithout(id ring.NodeID) (*State, error) {
	now := s.ringPlacement()
	if s.Former == nil {
		s.Former = now.Replicas
	}
	for p, nodes := range now.Replicas {
		if slices.Contains(nodes, id) && !slices.Contains(s.Former[p], id) { // it stands in for another absent member
			s.Former[p] = append(slices.Clip(s.Former[p]), id)
		}
	}
	return s.placeFrom(ring.Place, now)
}

// placeAsBefore places the replicas after a member has returned. If the members are those of before the first absence, so is the
// placement, with its leaders: ring.Place keeps its own results.
//
// The former nodes of each partition come first, then its present ones. Those without room are left out here, since ring.Place cannot
// tell them apart and would drop any.
func (s *State) placeAsBefore() (*State, error) {
	model, err := s.clone().updatePlacement()
	if err != nil {
		return nil, err
	}
	r := newRoom(model)
	for _, c := range s.formerClaims() {
		if r.left[c.node] >= 0 { // the model may have rounded its share down
			r.add(c.partition, c.node)
		}
	}
	for _, c := range s.presentClaims() {
		if r.left[c.node] > 0 {
			r.add(c.partition, c.node)
		}
	}
	for p, nodes := range r.start.Replicas {
		s.keepLeader(p, nodes)
	}
	s.trimFormer(func(own, absent bool) bool { return own || absent })
	return s.placeFrom(ring.Place, r.start)
}

// keepLeader puts the present leader of a partition first among nodes, unless the former one is known and first. ring.Place takes the
// first node for the leader, and the order of the claims would change most leaders of the cluster.
func (s *State) keepLeader(p int, nodes []ring.NodeID) {
	i := slices.Index(nodes, s.Placement[p][0].Node())
	if i <= 0 {
		return
	}
	known := s.Former != nil && len(s.Former[p]) >= len(s.Placement[p]) // a trimmed list may begin with any node
	if !known || nodes[0] != s.Former[p][0] {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
}

// trimFormer keeps some nodes of each partition in Former, and drops it if nobody is absent. own is false for a node that only stood in.
func (s *State) trimFormer(keep func(own, absent bool) bool) {
	absent := make(map[ring.NodeID]bool)
	for i := range s.Nodes {
		if s.Nodes[i].absent() {
			absent[s.Nodes[i].ID] = true
		}
	}
	if len(absent) == 0 {
		s.Former = nil
	}
	for p, nodes := range s.Former {
		s.Former[p] = nil
		for i, id := range nodes {
			if keep(i < s.Replicas, absent[id]) {
				s.Former[p] = append(s.Former[p], id)
			}
		}
	}
}

// claim is a reason to give a node a partition. A lower rank goes first.
type claim struct {
	partition int
	node      ring.NodeID
	rank      int64
}

// formerClaims ranks a node's own partitions before those in which it stood in for another node.
func (s *State) formerClaims() (all []claim) {
	for p, nodes := range s.Former {
		for i, id := range nodes {
			all = append(all, claim{p, id, int64(i)})
		}
	}
	return byRank(all)
}

// presentClaims ranks old replicas before new ones, which may have no data yet.
func (s *State) presentClaims() (all []claim) {
	for p, ids := range s.Placement {
		for _, id := range ids {
			all = append(all, claim{p, id.Node(), int64(id.Epoch())})
		}
	}
	return byRank(all)
}

func byRank(claims []claim) []claim {
	slices.SortStableFunc(claims, func(a, b claim) int { return cmp.Compare(a.rank, b.rank) })
	return claims
}

// room collects a placement to start from, within the limits that a valid placement of the same members shows.
type room struct {
	start     ring.Placement
	replicas  int                    // of a partition
	zoneLimit int                    // maximum number of replicas of a partition in one zone
	zones     map[ring.NodeID]string // of the members that take replicas
	left      map[ring.NodeID]int    // replicas that a node lacks of its share
}

func newRoom(model *State) *room {
	r := &room{replicas: len(model.Placement[0]), zones: make(map[ring.NodeID]string), left: make(map[ring.NodeID]int)}
	r.start.Replicas = make([][]ring.NodeID, model.Partitions)
	for _, m := range model.ringMembers() {
		if m.Weight > 0 {
			r.zones[m.ID] = m.Zone
		}
	}
	for _, nodes := range model.ringPlacement().Replicas {
		for _, id := range nodes {
			r.left[id]++
			r.zoneLimit = max(r.zoneLimit, r.inZone(nodes, r.zones[id]))
		}
	}
	return r
}

// add gives a node a partition, if that has room for it.
func (r *room) add(p int, id ring.NodeID) {
	nodes := r.start.Replicas[p]
	zone, takes := r.zones[id]
	if takes && len(nodes) < r.replicas && r.inZone(nodes, zone) < r.zoneLimit && !slices.Contains(nodes, id) {
		r.start.Replicas[p] = append(nodes, id)
		r.left[id]--
	}
}

func (r *room) inZone(nodes []ring.NodeID, zone string) (n int) {
	for _, id := range nodes {
		n += oneIf(r.zones[id] == zone)
	}
	return n
}
