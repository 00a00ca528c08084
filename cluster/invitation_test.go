package cluster

import (
	"fmt"
	"testing"
	"time"
)

// grown returns a cluster of which n1 to n3 are the initial members, and their configurations. n4 has joined later.
func (m *machines) grown(t *testing.T) (nodes []*Node, initial []Config) {
	for i := 1; i <= 3; i++ {
		c := m.node(fmt.Sprint("n", i), i, 1, 2, 3)
		c.Expect = 3
		nodes, initial = append(nodes, start(t, c)), append(initial, c)
	}
	nodes = append(nodes, start(t, m.node("n4", 4, 1)))
	sameCluster(t, nodes...)
	return nodes, initial
}

// withEmptyDisk returns c with a new data directory.
func (m *machines) withEmptyDisk(c Config) Config {
	c.DataDir = m.config(c.Name).DataDir
	return c
}

// The volumes of all initial members are missing after a restart. Their clients must not get a new, empty cluster.
func TestInitialMembersWithoutDisksFormNoSecondCluster(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m, log := newMachines(t), &nodeLog{}
		nodes, initial := m.grown(t)
		for _, n := range nodes[:3] {
			m.must("close", n.Close())
		}
		time.Sleep(10 * time.Minute)
		var empty []*Node
		for _, c := range initial {
			c.Logger = log.logger()
			empty = append(empty, start(t, m.withEmptyDisk(c)))
		}
		m.keepRunning(empty...)
		if formed := clustersOf(empty); len(formed) > 0 {
			t.Fatalf("the empty nodes belong to %v", formed)
		}
		remedy := "--join " + gossipOf(4)
		m.says(empty[0].Ready(t.Context()), remedy)
		if !log.contains(remedy) {
			t.Errorf("the log lacks %q:\n%s", remedy, log)
		}

		m.must("close", nodes[3].Close()) // the operator gives the old cluster up
		sameCluster(t, empty...)
	})
}

// The first node of a cluster has neither --join nor --expect.
func TestFirstNodeWithoutItsDiskWaits(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m, log := newMachines(t), &nodeLog{}
		first, second, third := m.run(m.node("n1", 1)), m.run(m.node("n2", 2, 1)), m.run(m.node("n3", 3, 1))
		m.keepRunning(third) // it becomes a voter
		m.must("close", first.Close())
		c := m.withEmptyDisk(first.cfg)
		c.Logger = log.logger()
		empty := start(t, c)
		m.keepRunning(empty)
		if empty.ClusterID() != "" || !log.contains("with --join 10.0.0.") {
			t.Fatalf("the node belongs to cluster %q:\n%s", empty.ClusterID(), log)
		}

		m.must("close", empty.Close())
		sameCluster(t, second, start(t, m.move(c, 1, 2)))
	})
}

func TestNodeFormsItsOwnClusterOnceTheOtherOneIsGone(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m := newMachines(t)
		first, second := m.run(m.node("n1", 1)), m.run(m.node("n2", 2, 1))
		m.must("close", first.Close())
		empty := start(t, m.withEmptyDisk(first.cfg))
		m.says(empty.Ready(t.Context()), "--join "+gossipOf(2))
		m.must("close", second.Close())
		if sameCluster(t, empty) == second.ClusterID() {
			t.Error("the node is in the old cluster")
		}
	})
}

// The machine of a removed member serves another cluster now, and --join still names it.
func TestJoinThatLeadsToTwoClusters(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m := newMachines(t)
		m.run(m.node("other", 9))
		first, _, third := m.run(m.node("n1", 1)), m.run(m.node("n2", 2, 1)), m.run(m.node("n3", 3, 1))
		m.keepRunning(third) // it becomes a voter

		added := start(t, m.node("n4", 4, 9, 1))
		m.keepRunning(added)
		m.says(added.Ready(t.Context()), "--join leads to more than one cluster", gossipOf(9))
		_, err := added.Health(t.Context())
		m.says(err, "--join leads to more than one cluster")

		m.must("close", third.Close()) // its replacement is expected by one of the two
		sameCluster(t, first, start(t, m.node("n3", 3, 9, 1)))
	})
}

// One of three initial members is started with the address of another cluster in --join. The operator corrects that, and keeps the
// data directories.
func TestWrongJoinLeavesNoTrace(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m := newMachines(t)
		old, _ := m.grown(t)
		var configs []Config
		for i, name := range []string{"n1", "b", "c"} { // the old cluster refuses the name n1
			c := m.node(name, 5+i, 5, 6, 7)
			c.Expect = 3
			configs = append(configs, c)
		}
		wrong := start(t, m.move(configs[0], 5, 5, 6, 2))
		second, third := start(t, configs[1]), start(t, configs[2])
		m.ends(wrong, "check --join")
		if sameCluster(t, start(t, configs[0]), second, third) == old[0].ClusterID() {
			t.Error("the new nodes are in the old cluster")
		}
	})
}
