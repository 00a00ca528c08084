package cluster

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/members/membership"
)

func TestPlanNotesTooFewPartitions(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3, func(cfg *Config) { cfg.Partitions = 1 })
		want := func(name string, change membership.Change, noted bool) {
			p, err := c.nodes[0].members.Plan(t.Context(), change)
			if err != nil || (p.Note != "") != noted {
				t.Errorf("%s: %q, %v; want a note: %v", name, p.Note, err, noted)
			}
		}
		added := []membership.NewNode{{Name: "n4"}, {Name: "n5"}}
		want("a fourth node", membership.Change{Add: added[:1]}, true)
		want("in place of another", membership.Change{Add: added[:1], Drain: []string{"n2"}}, false)
		want("five replicas on five nodes", membership.Change{Add: added, Replicas: 5}, false)
		want("two replicas on three nodes", membership.Change{Replicas: 2}, true)

		c.must("close", c.nodes[2].Close())
		c.wait("n1 misses n3", func() bool { return !c.nodes[0].liveness.Alive(c.nodes[2].ID()) })
		want("in place of a dead one", membership.Change{Add: added[:1]}, false)
	})
}
