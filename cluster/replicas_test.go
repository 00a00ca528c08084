package cluster

import (
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
)

// The number of replicas can change before an upgrade is finished.
func TestSetReplicasDuringAnUpgrade(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newRoster(t, 1)
		s := r.firstState(1)
		s.Nodes[0].Incarnation = 1 // it has run an older build, so the level does not rise at once
		r.foundAt(s, feature.Oldest)
		r.start(1)
		r.awaitReady()
		n := r.running[1]
		r.must("the present number", n.members.SetReplicas(t.Context(), 3))
		r.wait("the change is accepted", func() bool { return n.members.SetReplicas(t.Context(), 1) == nil })
		r.wait("the upgrade is finished", func() bool { return n.upgrades.Finish(t.Context()) == nil })
	})
}
