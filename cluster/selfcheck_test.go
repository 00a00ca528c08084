package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/selfcheck"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// alterKey changes the value of a key from v to w. No checksum and no count contradicts it.
func alterKey(b engine.Batch, p ring.PartitionID, key string) error {
	defer b.Discard()
	k := layout.AppendItemKey(nil, p, []byte(key))
	old, err := b.Get(k)
	if err != nil {
		return err
	}
	rec, err := layout.DecodeItem(old)
	rec.Inline = []byte("w")
	return errors.Join(err, b.Set(k, layout.AppendItem(nil, &rec)), b.Commit())
}

// alter changes a key in the engine of a running node, behind the state machine's back.
func (c *testCluster) alter(n *Node, p ring.PartitionID, key string) {
	c.t.Helper()
	altered := make(chan error, 1)
	c.must("alter", n.executor.Wait(c.t.Context(), func(*worker.Worker) { altered <- alterKey(n.engine.Batch(), p, key) }))
	c.must("alter", <-altered)
}

// alterOffline changes a key in the data directory of a stopped node.
func alterOffline(dir string, p ring.PartitionID, key string) error {
	e, err := badgerdb.Open(badgerdb.Config{Dir: datadir.Engine(dir)})
	if err != nil {
		return err
	}
	return errors.Join(alterKey(e.Batch(), p, key), e.Sync(), e.Close())
}

// compare compares the replicas of p at its leader.
func (c *testCluster) compare(p ring.PartitionID) (r selfcheck.Result) {
	c.t.Helper()
	c.wait("a comparison", func() bool {
		ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
		defer cancel()
		for _, n := range c.nodes {
			if n.router.Leader(p) != n.ID() {
				continue
			}
			var err error
			if r, err = n.checker.Compare(ctx, p); err == nil {
				return r.Compared == len(c.nodes)
			}
		}
		return false
	})
	return r
}

// A node comes back with another value in its data directory, and the leader of another partition has one too. Both replicas are found
// and replaced by the state of the others, and their former state is kept.
func TestUnequalReplicasAreReplaced(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		keys := c.keys()
		for i, k := range keys {
			c.must("put", c.put(0, k))
			c.wait("the key everywhere", func() bool { return c.get(i%3, k, true) == nil && c.get(2, k, true) == nil })
		}
		cfg := c.nodes[2].cfg
		c.must("stop", c.nodes[2].Close())
		c.must("alter", alterOffline(cfg.DataDir, 0, keys[0]))
		back, err := Start(cfg)
		c.must("restart", err)
		t.Cleanup(func() { c.close(2, back) })
		c.nodes[2] = back
		c.wait("ready", func() bool { return back.Ready(t.Context()) == nil })
		c.checkReplaced(back, 0, keys[0])

		leader := c.nodes[0]
		c.wait("a leader of partition 1", func() bool { return leader.router.Leader(1) != 0 })
		for _, n := range c.nodes {
			if n.ID() == leader.router.Leader(1) {
				leader = n
			}
		}
		c.alter(leader, 1, keys[1])
		c.checkReplaced(leader, 1, keys[1])
		for _, p := range []ring.PartitionID{2, 3} {
			if r := c.compare(p); r.Unequal != nil {
				t.Errorf("partition %d was not altered: %+v", p, r)
			}
		}
	})
}

// checkReplaced compares the replicas of p, of which that of node bad has an altered key.
func (c *testCluster) checkReplaced(bad *Node, p ring.PartitionID, key string) {
	c.t.Helper()
	before := bad.checker.Stats().Replaced
	if r := c.compare(p); !slices.Equal(r.Unequal, []ring.NodeID{bad.ID()}) || !r.Replace {
		c.t.Fatalf("partition %d, altered on node %d: %+v", p, bad.ID(), r)
	}
	c.wait("the replica to be replaced", func() bool { return bad.checker.Stats().Replaced > before })
	if r := c.compare(p); r.Unequal != nil {
		c.t.Errorf("partition %d after the replacement: %+v", p, r)
	}
	it, err := bad.Get(c.t.Context(), []byte(key), true)
	if err != nil || string(it.Value) != "v" {
		c.t.Errorf("%s: %s, %v", key, it.Value, err)
	}
	if unequal := c.unequal(); len(unequal) > 0 {
		c.t.Errorf("still reported: %v", unequal)
	}
	kept, err := os.Open(filepath.Join(datadir.Replaced(bad.cfg.DataDir), fmt.Sprintf("partition-%d.snap", p)))
	c.must("open the former state", err)
	defer kept.Close()
	if _, err := snapshot.Verify(kept); err != nil {
		c.t.Errorf("the former state: %v", err)
	}
}

// Two replicas that differ have no majority. Both stay, and their leader reports the difference.
func TestTwoUnequalReplicasStay(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 2, func(cfg *Config) { cfg.Replicas = 2 })
		keys := c.keys()
		c.must("put", c.put(0, keys[0]))
		c.wait("the key on node 2", func() bool { return c.get(1, keys[0], true) == nil })
		c.alter(c.nodes[1], 0, keys[0])
		if r := c.compare(0); len(r.Unequal) != 2 || r.Majority != nil || r.Replace {
			t.Errorf("%+v", r)
		}
		c.wait("the warning", func() bool {
			r, err := c.nodes[0].monitor.Health(t.Context())
			return err == nil && slices.ContainsFunc(r.Problems, func(p health.Problem) bool { return p.Code == "unequal_replicas" })
		})
		if unequal := c.unequal(); len(unequal) != 1 || unequal[0] != 2 {
			t.Errorf("reported: %v", unequal)
		}
		for _, n := range c.nodes {
			if n.checker.Stats().Replaced > 0 {
				t.Errorf("%s has replaced its replica", n.cfg.Name)
			}
		}
	})
}

// unequal returns what the leaders report of partitions whose replicas differ.
func (c *testCluster) unequal() map[ring.PartitionID]int {
	out := make(map[ring.PartitionID]int)
	for _, n := range c.nodes {
		for p, replicas := range n.checker.Stats().Unequal {
			if replicas > 0 {
				out[p] += replicas
			}
		}
	}
	return out
}

// Leaders compare all partitions by themselves, the metadata group's too.
func TestReplicasAreComparedRegularly(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3, func(cfg *Config) { cfg.ScrubInterval = 300 * time.Millisecond })
		keys := c.keys()
		c.must("put", c.put(0, keys[3]))
		c.wait("the key on node 2", func() bool { return c.get(1, keys[3], true) == nil })
		c.alter(c.nodes[1], 3, keys[3])
		c.wait("the replica to be replaced", func() bool { return c.nodes[1].checker.Stats().Replaced == 1 })
		c.wait("equal replicas everywhere", func() bool {
			compared := 0
			for _, n := range c.nodes {
				compared += len(n.checker.Stats().Unequal)
			}
			return compared == len(keys)+1 && len(c.unequal()) == 0
		})
	})
}
