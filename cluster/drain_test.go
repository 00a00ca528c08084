package cluster

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
)

// While replicas move, the nodes that receive them stay ready, as does the one that gives them away.
func TestReadyDuringADrain(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		tc := emptyCluster(t)
		var nodes []*Node
		for i, name := range []string{"n1", "n2", "n3"} {
			c := tc.config(name)
			c.Replicas = 2
			if i > 0 {
				c.Join = []string{nodes[0].gossip.Addr()}
			}
			nodes = append(nodes, start(t, c))
			ready(t, nodes[i])
		}
		if _, err := nodes[0].members.Drain(t.Context(), nodes[2].ID()); err != nil {
			t.Fatal(err)
		}
		for ; ; time.Sleep(time.Millisecond) {
			for _, n := range nodes {
				if err := n.Ready(t.Context()); err != nil {
					t.Fatalf("node %d while replicas move: %v", n.ID(), err)
				}
			}
			d, err := nodes[0].members.Describe()
			if err != nil {
				t.Fatal(err)
			}
			moves, err := nodes[0].members.Moves(t.Context())
			if err == nil && len(moves) == 0 && d.Members[2].Replicas == 0 {
				return
			}
		}
	})
}
