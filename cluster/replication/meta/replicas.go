package meta

import (
	"errors"
	"fmt"
)

// ErrReplicasRefused is returned when the number of replicas cannot be changed safely. The error says why, and what helps.
var ErrReplicasRefused = errors.New("the number of replicas cannot be changed now")

// SetReplicas changes N: the number of replicas of each partition, and of voters of the metadata group. It returns ErrReplicasRefused if
// fewer than n members take replicas. The caller must check that the nodes of the new placement run.
func (s *State) SetReplicas(n int) (*State, error) {
	if n == s.Replicas {
		return nil, ErrNoChange
	}
	taking, drained := 0, false
	for i := range s.Nodes {
		taking += oneIf(s.Nodes[i].acceptsReplicas())
		drained = drained || s.Nodes[i].State == Draining
	}
	if taking < n {
		remedy := fmt.Sprintf("Start %d more with --join", n-taking)
		if drained {
			remedy += ", or undo a drain"
		}
		return nil, fmt.Errorf("%w: %d replicas need %d nodes that take data, and the cluster has %d. %s", ErrReplicasRefused, n, n, taking, remedy)
	}
	c := s.clone()
	c.Replicas = n
	return c.updatePlacement()
}
