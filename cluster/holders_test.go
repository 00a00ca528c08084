package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/replication/meta"
)

// TestReplicasOfAStuckDrain drains one of three nodes while another one is down. Its votes are still needed, and everybody must see that.
func TestReplicasOfAStuckDrain(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.must("close", c.nodes[2].Close())
		id := c.nodes[1].ID()
		c.wait("the others miss n3", func() bool { return !c.nodes[0].liveness.Alive(c.nodes[2].ID()) })
		if _, err := c.nodes[0].members.Drain(t.Context(), id); !errors.Is(err, meta.ErrLastNode) || !strings.Contains(err.Error(), "n3 is down") {
			t.Errorf("drain: %v", err)
		}
		if _, err := c.nodes[0].members.Plan(t.Context(), membership.Change{Remove: []string{"n2"}}); !errors.Is(err, meta.ErrLastNode) {
			t.Errorf("plan: %v", err)
		}
		s, err := c.nodes[0].clusterState.Change(t.Context(), func(s *meta.State) (*meta.State, error) { return s.Drain(id) }) // n3 fails just afterwards
		c.must("drain", err)
		for _, n := range c.nodes[:2] {
			c.wait("the node hears of the drain", func() bool { return n.router.State().Epoch >= s.Epoch })
			d, err := n.members.Describe()
			c.must("describe", err)
			if m := d.Members[1]; m.Replicas != 4 || m.State != meta.Draining {
				t.Errorf("%s holds %d replicas, want 4", m.Name, m.Replicas)
			}
			places, _, err := n.members.Places()
			c.must("places", err)
			for _, p := range places {
				if !slices.Contains(p.Replicas, "n2") {
					t.Errorf("partition %d is on %v", p.Partition, p.Replicas)
				}
			}
			if text := n.Outage(); text != "" {
				t.Errorf("while all keys are available: %s", text)
			}
			c.wait("the leaders say what they wait for", func() bool {
				moves, err := n.members.Moves(t.Context())
				return err == nil && len(moves) == 4 && moves[0].WaitsFor == "n3, which is down"
			})
		}
		c.must("put", c.put(0, "a"))
	})
}
