package cluster

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// n3 is dead and removed, and has no partition. It votes in the metadata group until n4, which is down too, takes over.
func TestRemovedNodeStaysMemberWhileItVotesOnMetadata(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		r := newRoster(t, 4, func(_ int, c *Config) { c.Partitions = 1 })
		s := r.firstState(4)
		place(s, 0, 1, 2, 4)
		r.found(s)
		r.start(1, 2)
		r.awaitLeaders(1)
		s = r.change(1, func(s *meta.State) (*meta.State, error) { return s.Remove(3) })
		removed, _ := s.Node(3)
		for _, n := range r.running {
			n.controller.NewPlacement().FinishRemove(t.Context(), s, removed)
		}
		if n3, _ := r.state(1).Node(3); n3.State != meta.Draining {
			t.Errorf("n3 is %s while it votes", n3.State)
		}
		r.start(4)
		r.wait("n3 has left", func() bool { n3, _ := r.state(1).Node(3); return n3.State == meta.Left })
	})
}

// A build up to 0.2.0 has chosen two of the three voters in zone a. Once they are spread, the cluster can change without that zone.
func TestMetaVotersOfAnExistingClusterAreSpreadOverZones(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		r := newRoster(t, 4, func(i int, c *Config) { c.Zone = "aabc"[i-1 : i] })
		s := r.firstState(4)
		s.MetaVoters = []replica.ID{s.Nodes[0].Meta, s.Nodes[1].Meta, s.Nodes[2].Meta}
		r.found(s)
		r.start(1, 2, 3, 4)
		r.awaitMetaVoters(1, 3, 4)
		r.stop(1, 2)
		r.change(3, func(s *meta.State) (*meta.State, error) { return s.SetDown(1, true) })
	})
}

// The only voter of the metadata group is down. The partition is not affected.
func TestHealthReportsMetadataGroupWithoutMajority(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		r := newRoster(t, 2, func(_ int, c *Config) { c.Replicas, c.Partitions = 1, 1 })
		s := r.firstState(2)
		place(s, 0, 2)
		r.found(s)
		r.start(2)
		n2 := r.running[2]
		reports := func(lost bool) func() bool {
			return func() bool {
				h, err := n2.Health(t.Context())
				return err == nil && (h.Summary == "The metadata group has no majority.") == lost && n2.monitor.Local(t.Context()).MetadataQuorumless == lost
			}
		}
		r.wait("health and metrics report it", reports(true))
		r.start(1)
		r.wait("the report ends", reports(false))
	})
}
