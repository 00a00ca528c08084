package monitor

import (
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/metric"
	"github.com/ringkv/ringkv/ring"
)

// zoneCounts are the figures of the alerts about zones.
type zoneCounts struct {
	dependent int // groups that this node leads, and that depend on one zone
	missing   int // members without a zone, if others have one
}

// countZones judges the groups that this node leads. Unlike health, it counts no voter that is down: the alert leaves that case out.
func countZones(s *meta.State, groups []worker.GroupMembers, up map[ring.NodeID]bool) zoneCounts {
	layout := health.ZoneLayoutOf(s.Present(), func(n *meta.Node) (string, string) { return n.Name, n.Zone })
	c := zoneCounts{missing: len(layout.Missing)}
	if !layout.Protects(s.Replicas) || s.ZonesPending {
		return c
	}
	locate := func(id ring.NodeID) (string, bool) {
		n, _ := s.Node(id)
		return n.Zone, up[id]
	}
	for i := range groups {
		g := &groups[i]
		if g.Leads && len(health.VitalZones(locate, g.Voters, formerVoters(g))) > 0 {
			c.dependent++
		}
	}
	return c
}

func (c zoneCounts) metrics() []metric.Sample {
	return []metric.Sample{
		metric.Gauge("ringkv_groups_with_vital_zone", c.dependent,
			"Raft groups that this node leads and that the loss of one zone would stop. 0 with fewer than 3 zones or replicas."),
		metric.Gauge("ringkv_members_without_zone", c.missing, "Members without a zone. 0 if no member has one."),
	}
}
