//go:build unix

package wholetest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// twoClusters are production and a test cluster with the same secret. Each node of the test cluster gets the address of a node that was
// sent to production before. Every --join of an empty node names only nodes of its own cluster.
type twoClusters struct {
	*world
	production, tests []*node
	former            []*node // former[i] had the address of tests[i]
	dead              []*node // those of former that production still has as members
}

// TestTwoClustersNeverMix starts the nodes in a random order, up to three minutes apart.
func TestTwoClustersNeverMix(t *testing.T) {
	tier.Long(t)
	runs := 2
	if tier.IsSearch() {
		runs = 40
	}
	for s := range seed.Series(t, runs) {
		t.Run(fmt.Sprint(s), func(t *testing.T) {
			shape := quick(shape{seed: s, replicas: 3, partitions: 1, tls: true})
			shape.deadAfter = 10 * time.Second
			runScript(t, shape, func(w *world) { (&twoClusters{world: w}).play() })
		})
	}
}

func (c *twoClusters) play() {
	c.production, c.former, c.tests = c.addNodes(), c.addNodes(), c.addNodes()
	for i, n := range c.tests {
		n.ip, n.name = c.former[i].ip, pick(c.rng, n.name, c.former[i].name, c.production[i].name)
		n.admin = c.newAdmin(n)
	}
	c.configure(c.production)
	c.configure(c.tests)
	for _, n := range c.former {
		n.join = addrsOf(c.production)
	}
	for n := c.any(c.hasNextStep); n != nil && !c.failed(); n = c.any(c.hasNextStep) {
		if n.running() {
			c.retire(n)
		} else {
			c.launch(n)
		}
		c.pass(pick(c.rng, 0, 0, between(c.rng, 0, 5*time.Second), between(c.rng, 0, 30*time.Second), between(c.rng, 0, 3*time.Minute)))
		c.checkApart()
	}
	c.finish()
}

// hasNextStep reports whether a node may start now, or be retired. A test node needs its own address and those in its --join to be free.
func (c *twoClusters) hasNextStep(n *node) bool {
	if slices.Contains(c.former, n) {
		return n.present()
	}
	inTheWay := func(former *node) bool {
		return former.present() && (former.ip == n.ip || slices.Contains(n.join, former.gossip()))
	}
	return n.down() && !slices.ContainsFunc(c.former, inTheWay)
}

func (c *twoClusters) addNodes() []*node { return []*node{c.addNode(), c.addNode(), c.addNode()} }

func addrsOf(nodes []*node) (addrs []string) {
	for _, n := range nodes {
		addrs = append(addrs, n.gossip())
	}
	return addrs
}

// configure draws how the nodes become a cluster: together, or by joining the first one.
func (c *twoClusters) configure(nodes []*node) {
	expect := pick(c.rng, 0, 2, 3, 3)
	for i, n := range nodes {
		n.expect = expect
		if expect > 0 || i > 0 {
			n.join = addrsOf(nodes)
		}
		if expect == 0 && i > 0 {
			n.join = pick(c.rng, n.join, n.join[:1], n.join[i-1:i])
		}
	}
}

func (c *twoClusters) launch(n *node) {
	if n.running() {
		return
	}
	c.event("start %v at %v, --expect %d", n, n.ip, n.expect)
	c.start(n)
}

// retire frees the address of a node that was sent to production. The node is then removed, dead, or was never admitted.
func (c *twoClusters) retire(n *node) {
	if !slices.ContainsFunc(c.production, func(n *node) bool { return clusterOf(n) != "" }) {
		c.event("%v stops before it is admitted", n)
		c.kill(n, c.rng.IntN(2) == 0)
		n.lost = true
		return
	}
	for _, member := range c.production { // a majority must survive the node
		c.launch(member)
	}
	c.must(c.await(func() error { return c.checkSettled(n) }))
	if c.rng.IntN(2) == 0 {
		c.remove(n)
		c.must(c.await(func() error { return c.checkGone(n) }))
		return
	}
	c.event("%v dies", n)
	c.kill(n, c.rng.IntN(2) == 0)
	n.lost, c.dead = true, append(c.dead, n)
}

// checkSettled returns an error unless production has n, all its replicas, and none on a dead node.
func (c *twoClusters) checkSettled(n *node) error {
	for _, m := range append([]*node{n}, c.production...) {
		if err := c.checkReady(m); err != nil {
			return err
		}
	}
	cluster, err := n.admin.Cluster(c.within(patience))
	if err != nil {
		return err
	}
	for _, m := range cluster.Nodes {
		if m.Replicas > 0 && slices.ContainsFunc(c.dead, func(dead *node) bool { return dead.name == m.Name }) {
			return fmt.Errorf("%s is dead, and has replicas", m.Name)
		}
	}
	health, err := n.admin.Health(c.within(patience))
	if err != nil {
		return err
	}
	if hasProblem(&health, "few_replicas") { // the moves leave out the metadata group
		return errors.New("a group lacks a replica")
	}
	moves, err := n.admin.Moves(c.within(patience))
	if len(moves) > 0 {
		return fmt.Errorf("%d replicas move", len(moves))
	}
	return err
}

func (c *twoClusters) remove(n *node) {
	n.removed = true
	c.must(c.await(func() error { return c.tellAt(c.production[0], n, n.name) }))
}

func (c *twoClusters) checkGone(n *node) error {
	if n.present() {
		return fmt.Errorf("%v still runs", n)
	}
	return c.hasLeft(c.production[0], n)
}

// clusterOf returns the ID of a node's cluster, or "".
func clusterOf(n *node) string {
	if !n.running() || !n.process.isMember() {
		return ""
	}
	return n.process.node.Load().ClusterID()
}

func (c *twoClusters) checkApart() {
	for _, n := range c.tests {
		for _, other := range slices.Concat(c.production, c.former) {
			if id := clusterOf(n); id != "" && id == clusterOf(other) {
				c.fail("%v of the test cluster is in one cluster with %v", n, other)
			}
		}
	}
}

// finish requires two whole clusters. A test node with the name and the address of a dead member may wait until that is removed.
func (c *twoClusters) finish() {
	c.pass(time.Minute)
	for _, n := range c.tests {
		i := slices.IndexFunc(c.dead, func(dead *node) bool { return dead.name == n.name && dead.ip == n.ip })
		if i < 0 || clusterOf(n) != "" {
			continue
		}
		if err := c.checkReady(n); err == nil || !strings.Contains(err.Error(), "with --join 192.0.2.") {
			c.fail("%v waits for the dead member with its name, and says: %v", n, err)
		}
		c.remove(c.dead[i])
	}
	for _, nodes := range [][]*node{c.production, c.tests} {
		for _, n := range nodes {
			if err := c.await(func() error { return c.checkReady(n) }); err != nil || clusterOf(n) != clusterOf(nodes[0]) {
				c.fail("%v is in cluster %q, and %v in %q: %v", n, clusterOf(n), nodes[0], clusterOf(nodes[0]), err)
			}
		}
	}
	c.checkApart()
}

// Production has removed n3, and the other two still have its address in --join. The first node of a test cluster gets that address, and
// starts 15 s before its peers.
func TestAddressOfARemovedNodeIsReused(t *testing.T) {
	playScript(t, quick(shape{nodes: 3, replicas: 3, partitions: 1}), func(w *world) {
		c := &twoClusters{world: w, production: w.nodes[:2]}
		removed := w.nodes[2]
		c.remove(removed)
		w.must(w.await(func() error { return c.checkGone(removed) }))
		w.pass(time.Minute)
		c.tests = c.addNodes()
		c.tests[0].ip, c.tests[0].name = removed.ip, removed.name
		for _, n := range c.tests {
			n.join, n.expect = addrsOf(c.tests), 3
		}
		for _, n := range c.tests {
			c.launch(n)
			w.pass(15 * time.Second)
		}
		c.finish()
	})
}
