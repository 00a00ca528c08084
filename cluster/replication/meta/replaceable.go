package meta

import (
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// ReplicasStayError is returned for a drain or removal that would wait for nodes that are down: too few others run to take the node's
// replicas. It is an ErrLastNode.
type ReplicasStayError struct {
	Node string
	Down []string // nodes that would have to take replicas
}

func (e *ReplicasStayError) Error() string {
	are, start, they, them := "are", "one of them", "they", "them"
	if len(e.Down) == 1 {
		are, start, they, them = "is", "it", "it", "it"
	}
	return fmt.Sprintf("too few other nodes run to take the replicas of node %s: %s %s down. Start %s, or another node, first. If %s won't come back, remove %s",
		e.Node, strings.Join(e.Down, ", "), are, start, they, them)
}

// Is makes errors.Is(err, ErrLastNode) hold.
func (e *ReplicasStayError) Is(target error) bool { return target == ErrLastNode }

// WhileOthersRun returns a change like Drain or Remove that fails with a *ReplicasStayError if it could not be completed while the nodes
// that are down now stay down.
func WhileOthersRun(change func(*State, ring.NodeID) (*State, error), alive func(ring.NodeID) bool) func(*State, ring.NodeID) (*State, error) {
	return func(s *State, id ring.NodeID) (*State, error) {
		next, err := change(s, id)
		if err != nil {
			return nil, err
		}
		return next, next.replaces(s, id, alive)
	}
}

// replaces returns a *ReplicasStayError if the groups of was can't leave a node that runs for their places in s. Nodes that are down do not
// matter if N others run: after a while these get the places. A node that is down itself can always be removed, since no group waits for
// its vote.
func (s *State) replaces(was *State, id ring.NodeID, alive func(ring.NodeID) bool) error {
	taking := 0
	var down []string
	for i := range s.Nodes {
		switch n := &s.Nodes[i]; {
		case !n.acceptsReplicas():
		case alive(n.ID):
			taking++
		default:
			down = append(down, n.Name)
		}
	}
	if len(down) == 0 || taking >= s.Replicas || !alive(id) {
		return nil
	}
	stays := waits(was.MetaVoters, s.MetaVoters, id, alive)
	for p := range s.Placement {
		stays = stays || waits(was.Placement[p], s.Placement[p], id, alive)
	}
	if !stays {
		return nil
	}
	n, _ := s.Node(id)
	return &ReplicasStayError{Node: n.Name, Down: down}
}

// waits reports whether a group with a replica on the node id keeps it: a new replica belongs on a node that is down, or no majority of the
// new members runs. See replica.NextAction.
func waits(was, target []replica.ID, id ring.NodeID, alive func(ring.NodeID) bool) bool {
	if !replica.IsOn(was, id) {
		return false
	}
	running := 0
	for _, r := range target {
		switch {
		case alive(r.Node()):
			running++
		case !replica.IsOn(was, r.Node()):
			return true
		}
	}
	return 2*running <= len(target)
}
