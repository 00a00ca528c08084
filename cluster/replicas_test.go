package cluster

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
)

// The data of a cluster below the level opens. Its number of replicas changes once the upgrade is finished.
func TestSetReplicasAfterAnUpgrade(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := newRoster(t, 1)
		s := r.firstState(1)
		s.Nodes[0].Incarnation = 1 // it has run an older build, so the level does not rise at once
		r.foundAt(s, feature.ReplicaChanges-1)
		r.start(1)
		r.awaitReady()
		n := r.running[1]
		r.must("the present number", n.SetReplicas(t.Context(), 3))
		if err := n.SetReplicas(t.Context(), 1); !errors.Is(err, keys.ErrUpgradePending) {
			t.Fatalf("before the upgrade is finished: %v", err)
		}
		r.wait("the upgrade is finished", func() bool { return n.FinishUpgrade(t.Context()) == nil })
		r.wait("the change is accepted", func() bool { return n.SetReplicas(t.Context(), 1) == nil })
	})
}
