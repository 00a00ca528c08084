package cluster

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/members/formation"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// together are the configurations of nodes that expect each other.
func (c *testCluster) together(nodes, expect int) []Config {
	join := c.addrs(nodes)
	var out []Config
	for i, addr := range join {
		cfg := c.config(fmt.Sprintf("n%d", i+1))
		cfg.Gossip, cfg.Join, cfg.Expect = addr, join, expect
		out = append(out, cfg)
	}
	return out
}

// sameCluster waits until all nodes are ready, and returns the ID of the cluster that they have in common.
func sameCluster(t *testing.T, nodes ...*Node) (id string) {
	t.Helper()
	for _, n := range nodes {
		ready(t, n)
		d, err := n.members.Describe()
		if err != nil {
			t.Fatal(err)
		}
		if id == "" {
			id = d.ClusterID
		}
		if d.ClusterID != id {
			t.Errorf("one node belongs to cluster %s, another to %s", id, d.ClusterID)
		}
	}
	return id
}

// Three nodes form a cluster together. One that loses its disk then finds it and joins it, although it was told to form one.
func TestFormTogetherOnce(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		configs := emptyCluster(t).together(3, 3)
		first, err := Start(configs[0])
		if err != nil {
			t.Fatal(err)
		}
		second, third := start(t, configs[1]), start(t, configs[2])
		id := sameCluster(t, first, second, third)
		put(t, third, "k", "v")
		if err := first.Close(); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(configs[0].DataDir); err != nil {
			t.Fatal(err)
		}
		first = start(t, configs[0])
		if again := sameCluster(t, first, second, third); again != id {
			t.Errorf("cluster %s became %s", id, again)
		}
		if it, err := first.Get(t.Context(), []byte("k"), false); err != nil || string(it.Value) != "v" {
			t.Errorf("get: %q, %v", it.Value, err)
		}
	})
}

// Nodes that were told to form a cluster join one that a single node has formed.
func TestExpectingNodesJoinACluster(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		configs := emptyCluster(t).together(3, 2)
		configs[0].Join, configs[0].Expect = nil, 0
		one := start(t, configs[0])
		ready(t, one)
		sameCluster(t, one, start(t, configs[1]), start(t, configs[2]))
	})
}

// Nodes with different settings say which, and form no cluster; started with the same ones, they do.
func TestDifferentSettings(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		configs := emptyCluster(t).together(2, 2)
		configs[1].Replicas = 5
		log := &nodeLog{}
		var nodes []*Node
		for _, c := range configs {
			c.Logger = log.logger()
			n, err := Start(c)
			if err != nil {
				t.Fatal(err)
			}
			nodes = append(nodes, n)
		}
		eventually(t, func() error {
			for _, want := range []string{"node=n1 setting=--replicas here=5 there=3", "node=n2 setting=--replicas here=3 there=5"} {
				if !log.contains(want) {
					return fmt.Errorf("no %q in the log:\n%s", want, log)
				}
			}
			return nil
		})
		if log.contains("formed a new cluster") {
			t.Error("a cluster was formed all the same")
		}
		for _, n := range nodes {
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
		}
		configs[1].Replicas = 0
		sameCluster(t, start(t, configs[0]), start(t, configs[1]))
	})
}

func TestCheckExpect(t *testing.T) {
	tests := []struct {
		expect int
		join   string
		own    string
		ok     bool
	}{
		{0, "", "10.0.0.1:1", true},
		{-1, "", "10.0.0.1:1", false},
		{1, "", "10.0.0.1:1", true},
		{1, "10.0.0.2:1", "10.0.0.1:1", false},
		{2, "10.0.0.1:1 10.0.0.2:1 10.0.0.3:1", "10.0.0.1:1", true},
		{2, "10.0.0.2:1 10.0.0.3:1", "10.0.0.1:1", true}, // its own counts although it is missing
		{2, "10.0.0.2:1 10.0.0.3:1 10.0.0.4:1", "10.0.0.1:1", false},
		{3, "10.0.0.1:1 10.0.0.2:1 10.0.0.2:1", "10.0.0.1:1", false}, // one is there twice
		{3, "a:1 b:1 c:1", "10.0.0.1:1", true},
		{2, "a:1 b:1 c:1", "10.0.0.1:1", true}, // one of them may be its own
		{2, "a:1 b:1 c:1 d:1", "10.0.0.1:1", false},
		{4, "a:1 b:1", "b:1", false},
	}
	for _, tt := range tests {
		if err := formation.CheckExpect(tt.expect, strings.Fields(tt.join), tt.own); (err == nil) != tt.ok {
			t.Errorf("expect %d of %q at %s: %v", tt.expect, tt.join, tt.own, err)
		}
	}
}
