package membership

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/status/health"
)

// zoneWarnings says if the loss of one zone would stop a group after a change, unless the cluster has too few zones or replicas both
// before and after it. It warns even if a group depends on a zone already: removing the nodes of a dead zone makes that permanent.
func zoneWarnings(now, next *meta.State) (warnings []string) {
	after := layoutOf(slices.DeleteFunc(next.Present(), func(n meta.Node) bool { return n.Removing }))
	if len(after.Missing) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s would have no zone, but other nodes have one. The loss of a zone may then make keys unavailable. "+
			"Give every node a --zone.", strings.Join(after.Missing, ", ")))
	}
	vital := vitalZones(next)
	if len(vital) == 0 || next.ZonesPending || !layoutOf(now.Present()).Protects(now.Replicas) && !after.Protects(next.Replicas) {
		return warnings
	}
	if len(vital) > 2 {
		last := len(vital) - 1
		vital = []string{strings.Join(vital[:last], ", "), vital[last]}
	}
	return append(warnings, fmt.Sprintf("The cluster would not survive the loss of zone %s. %s", strings.Join(vital, " or "), zoneRemedy(next)))
}

// zoneRemedy says how a cluster whose placement depends on a zone can come to survive any.
func zoneRemedy(s *meta.State) string {
	members := s.Present()
	layout := layoutOf(members)
	if layout.Unfit(s.Replicas) {
		return fmt.Sprintf("That takes an odd number of replicas, at least %d.", health.LeastZones)
	}
	for _, zone := range layout.Names {
		if !slices.ContainsFunc(members, func(n meta.Node) bool { return n.Zone == zone && n.State != meta.Draining && !n.Down }) {
			return fmt.Sprintf("To keep that protection, start a node in zone %s or in a new zone.", zone)
		}
	}
	return "To get that protection, start more nodes in the zones that have the fewest."
}

func layoutOf(members []meta.Node) health.ZoneLayout {
	return health.ZoneLayoutOf(members, func(n *meta.Node) (string, string) { return n.Name, n.Zone })
}

// vitalZones returns the zones without which some group has no majority, once all replicas are where s places them.
func vitalZones(s *meta.State) []string {
	locate := func(id replica.ID) (string, bool) {
		n, _ := s.Node(id.Node())
		return n.Zone, true
	}
	return health.VitalZones(locate, append(slices.Clip(s.Placement), s.MetaVoters)...)
}
