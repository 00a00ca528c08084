package health_test

import (
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/status/health"
)

// Gossip takes a node that loses packets for dead now and then. The cause must not vanish meanwhile.
func TestLossyNodeThatSeemsDownIsStillSick(t *testing.T) {
	for lastSeen, want := range map[time.Time]bool{{}: true, now.Add(-5 * time.Second): true, now.Add(-time.Minute): false} {
		f := cluster(3)
		stop(f, 2)
		f.Nodes[2].Sick, f.Nodes[2].LastSeen = &health.Sickness{Late: 0.5}, lastSeen
		if got := slices.ContainsFunc(health.Judge(f).Problems, func(p health.Problem) bool { return p.Code == "sick_node" }); got != want {
			t.Errorf("last seen at %v: sick: %t", lastSeen, got)
		}
	}
}
