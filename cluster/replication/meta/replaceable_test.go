package meta_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/ring"
)

// TestDrainWhileNodesAreDown shows which drains and removals are refused while nodes are down, and that a plan says the same.
func TestDrainWhileNodesAreDown(t *testing.T) {
	for _, tt := range []struct {
		name    string
		nodes   int
		down    []ring.NodeID
		removed []ring.NodeID // before
		leaves  ring.NodeID
		refused string // part of the error; "" if the change is made
	}{
		{name: "all others run", nodes: 3, leaves: 2},
		{name: "one of three is down", nodes: 3, down: []ring.NodeID{3}, leaves: 2, refused: "replicas of node n2: n3 is down. Start it"},
		{name: "the one that is down", nodes: 3, down: []ring.NodeID{3}, leaves: 3},
		{name: "after the one that is down was removed", nodes: 3, down: []ring.NodeID{3}, removed: []ring.NodeID{3}, leaves: 2},
		{name: "the other of two is down", nodes: 2, down: []ring.NodeID{1}, leaves: 2, refused: "n1 is down"},
		{name: "replicas would belong on the one that is down", nodes: 4, down: []ring.NodeID{4}, leaves: 2, refused: "n4 is down"},
		{name: "enough others run", nodes: 5, down: []ring.NodeID{4}, leaves: 2},
		{name: "two are down", nodes: 5, down: []ring.NodeID{4, 5}, leaves: 2, refused: "n4, n5 are down. Start one of them"},
		{name: "two are down, and one of them leaves", nodes: 5, down: []ring.NodeID{4, 5}, leaves: 5},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var founders []meta.Node
			for i := range tt.nodes {
				name := fmt.Sprintf("n%d", i+1)
				founders = append(founders, meta.Node{UUID: name, Name: name, Weight: 1})
			}
			s, err := meta.Bootstrap("c", 64, 3, founders...)
			if err != nil {
				t.Fatal(err)
			}
			alive := func(id ring.NodeID) bool { return !slices.Contains(tt.down, id) }
			for _, id := range tt.removed {
				if s, err = meta.WhileOthersRun((*meta.State).Remove, alive)(s, id); err != nil {
					t.Fatal(err)
				}
			}
			name := fmt.Sprintf("n%d", tt.leaves)
			_, drained := meta.WhileOthersRun((*meta.State).Drain, alive)(s, tt.leaves)
			_, removed := meta.WhileOthersRun((*meta.State).Remove, alive)(s, tt.leaves)
			_, planned := s.Preview(meta.Change{Drain: []string{name}}, alive)
			for what, err := range map[string]error{"drain": drained, "remove": removed, "plan": planned} {
				if refused := err != nil; refused != (tt.refused != "") {
					t.Errorf("%s: %v", what, err)
				} else if refused && (!errors.Is(err, meta.ErrLastNode) || !strings.Contains(err.Error(), tt.refused)) {
					t.Errorf("%s: %v, want %q", what, err, tt.refused)
				}
			}
		})
	}
}

// A plan may replace a node that is down, since its new nodes run.
func TestPlanWithANewNodeWhileOneIsDown(t *testing.T) {
	node := func(name string) meta.Node { return meta.Node{UUID: name, Name: name, Weight: 1} }
	s, err := meta.Bootstrap("c", 64, 3, node("n1"), node("n2"), node("n3"))
	if err != nil {
		t.Fatal(err)
	}
	alive := func(id ring.NodeID) bool { return id < 3 }
	c := meta.Change{Drain: []string{"n2"}, Add: []meta.JoinRequest{{UUID: "a", Name: "a", Weight: 1}, {UUID: "b", Name: "b", Weight: 1}}}
	if _, err := s.Preview(c, alive); err != nil {
		t.Errorf("with two new nodes: %v", err)
	}
	if _, err := s.Preview(meta.Change{Drain: []string{"n2"}, Remove: []string{"n3"}}, alive); err != nil {
		t.Errorf("with the removal of the node that is down: %v", err)
	}
}
