package meta

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/ring"
)

// Change is what a Preview assumes: nodes that join, members that are drained or removed, by name, and then another number of replicas.
type Change struct {
	Add           []JoinRequest
	Drain, Remove []string
	Replicas      int // 0: as it is
}

// Preview returns the State after a change, which it does not make. Errors are those that the change itself would return:
// ErrNameTaken, ErrUnknownNode, ErrLeft, ErrLastNode, ErrReplicasRefused. Nodes that join run.
func (s *State) Preview(c Change, alive func(ring.NodeID) bool) (*State, error) {
	next := s
	for _, a := range c.Add {
		joined, _, err := next.Admit(a, alive)
		if err != nil {
			return nil, err
		}
		next = joined
	}
	var leaving []ring.NodeID
	for _, step := range []struct {
		names []string
		apply func(*State, ring.NodeID) (*State, error)
	}{{c.Drain, (*State).Drain}, {c.Remove, (*State).Remove}} {
		for _, name := range step.names {
			id, err := next.named(name)
			if err != nil {
				return nil, err
			}
			changed, err := step.apply(next, id)
			if errors.Is(err, ErrNoChange) {
				continue
			}
			if err != nil {
				return nil, err
			}
			next = changed
			leaving = append(leaving, id)
		}
	}
	runs := func(id ring.NodeID) bool { return id > s.LastNode || alive(id) }
	for _, id := range leaving {
		if err := next.replaces(s, id, runs); err != nil {
			return nil, err
		}
	}
	if c.Replicas != 0 && c.Replicas != s.Replicas {
		return next.SetReplicas(c.Replicas)
	}
	return next, nil
}

func (s *State) named(name string) (ring.NodeID, error) {
	i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Name == name && n.State != Left })
	if i < 0 {
		return 0, fmt.Errorf("%w: %s", ErrUnknownNode, name)
	}
	return s.Nodes[i].ID, nil
}
