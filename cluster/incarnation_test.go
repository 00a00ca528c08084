package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/replication/meta"
)

// A node stops if another process with its identity has got a higher number. A higher number of its own, whose answer was lost,
// has no effect.
func TestHigherIncarnation(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[0]
		begin := func(run string) {
			_, err := n.clusterState.Change(t.Context(), func(s *meta.State) (*meta.State, error) {
				next, _, err := s.StartIncarnation(1, run)
				return next, err
			})
			c.must("begin", err)
		}
		if _, err := n.Incarnation().Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		begin(n.proc.InstanceID)
		c.must("put", c.put(0, "k"))
		c.must("run", n.Err())
		begin("another")
		select {
		case <-n.Done():
		case <-time.After(10 * time.Second):
			t.Fatal("it still runs")
		}
		if !errors.Is(n.Err(), membership.ErrDuplicateNode) {
			t.Errorf("stopped with %v", n.Err())
		}
	})
}
