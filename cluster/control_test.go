package cluster

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/meta"
)

// n3 is dead and removed, and has no partition. It votes in the metadata group until n4, which is down too, takes over.
func TestRemovedNodeStaysMemberWhileItVotesOnMetadata(t *testing.T) {
	t.Parallel()
	r := newRoster(t, 4, func(_ int, c *Config) { c.Partitions = 1 })
	s := r.firstState(4)
	place(s, 0, 1, 2, 4)
	r.found(s)
	r.start(1, 2)
	r.awaitLeaders(1)
	s = r.change(1, func(s *meta.State) (*meta.State, error) { return s.Remove(3) })
	removed, _ := s.Node(3)
	for _, n := range r.running {
		n.controller.finishRemove(s, removed)
	}
	if n3, _ := r.state(1).Node(3); n3.State != meta.Draining {
		t.Errorf("n3 is %s while it votes", n3.State)
	}
	r.start(4)
	r.wait("n3 has left", func() bool { n3, _ := r.state(1).Node(3); return n3.State == meta.Left })
}
