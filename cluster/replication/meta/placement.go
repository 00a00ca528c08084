package meta

import (
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// updatePlacement raises the epoch and places all replicas on the current members, moving as few as possible. Replicas that stay
// keep their IDs; new ones get the new epoch.
func (s *State) updatePlacement() (*State, error) { return s.placeBy(ring.Place) }

// placer is ring.Place or ring.Regroup.
type placer func(q, n int, members []ring.Member, prev ring.Placement) (ring.Placement, error)

// placeBy is updatePlacement with any placer.
func (s *State) placeBy(place placer) (*State, error) {
	s.trimFormer(func(own, absent bool) bool { return own && absent }) // a return must not undo this change
	return s.placeFrom(place, s.ringPlacement())
}

// placeFrom raises the epoch, and places all replicas as near to start as possible.
func (s *State) placeFrom(place placer, start ring.Placement) (*State, error) {
	s.Epoch++
	s.ZonesPending = s.ZonesPending && slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.acceptsReplicas() && n.Zone == "" })
	next, err := place(s.Partitions, s.Replicas, s.ringMembers(), start)
	if err != nil {
		return nil, fmt.Errorf("place replicas: %w", err)
	}
	for p, nodes := range next.Replicas {
		ids := make([]replica.ID, len(nodes))
		for i, n := range nodes {
			ids[i] = s.replicaID(p, n)
		}
		s.Placement[p] = ids
	}
	s.placeMeta()
	return s, nil
}

func (s *State) ringPlacement() ring.Placement {
	pl := ring.Placement{Replicas: make([][]ring.NodeID, s.Partitions)}
	for p, ids := range s.Placement {
		pl.Replicas[p] = replica.Nodes(ids)
	}
	return pl
}

// replicaID returns the ID of a partition's replica on a node, a new one if there is none yet.
func (s *State) replicaID(p int, n ring.NodeID) replica.ID {
	for _, id := range s.Placement[p] {
		if id.Node() == n {
			return id
		}
	}
	return replica.MakeID(n, s.Epoch)
}

// ringMembers returns all members for ring.Place. Draining nodes have weight 0, so they get no replicas. The same holds for nodes
// that are down, unless fewer than N others are up: then moving their replicas would only reduce the number of copies.
func (s *State) ringMembers() []ring.Member {
	up := 0
	for _, n := range s.Nodes {
		if n.acceptsReplicas() && !n.Down {
			up++
		}
	}
	var out []ring.Member
	for _, n := range s.Nodes {
		if n.State == Left {
			continue
		}
		m := ring.Member{ID: n.ID, Zone: n.Zone, Weight: n.Weight}
		if s.ZonesPending {
			m.Zone = ""
		}
		if n.State == Draining || n.Down && up >= s.Replicas {
			m.Weight = 0
		}
		out = append(out, m)
	}
	return out
}

// placeMeta chooses the voters of the metadata group one by one. It prefers nodes that are up, then the zone with the fewest voters so
// far, then current voters, then the lowest node ID. So nodes that are up keep the zone limit of ring.Place.
func (s *State) placeMeta() {
	candidates := slices.DeleteFunc(slices.Clone(s.Nodes), func(n Node) bool { return !n.acceptsReplicas() })
	inZone := make(map[string]int)
	rank := func(n Node) []int {
		return []int{oneIf(n.Down), inZone[n.Zone], oneIf(!slices.Contains(s.MetaVoters, n.Meta))}
	}
	var voters []replica.ID
	for len(voters) < s.Replicas && len(candidates) > 0 {
		best := slices.MinFunc(candidates, func(a, b Node) int { return slices.Compare(rank(a), rank(b)) }) // the first of equals
		voters = append(voters, best.Meta)
		inZone[best.Zone]++
		candidates = slices.DeleteFunc(candidates, func(n Node) bool { return n.ID == best.ID })
	}
	s.MetaVoters = voters
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}

// acceptsReplicas reports whether replicas may be placed on a member.
func (n *Node) acceptsReplicas() bool { return n.State == Active || n.State == Joining }
