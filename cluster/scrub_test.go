package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// lose deletes a key of a partition from a node's engine, as if a block was damaged.
func (c *testCluster) lose(i int, p ring.PartitionID, key string) {
	c.t.Helper()
	var err error
	fn := func(*worker.Worker) {
		cell := append([]byte{byte(p >> 8), byte(p), 0x10}, key...)
		b := c.nodes[i].engine.Batch()
		err = errors.Join(b.Delete(cell), b.Commit())
	}
	c.must("lose a key", errors.Join(c.nodes[i].executor.Wait(c.t.Context(), fn), err))
	if err := c.nodes[i].scrubber.Verify(p); !errors.Is(err, engine.ErrCorrupt) {
		c.t.Fatalf("not damaged: %v", err)
	}
}

// whole waits until all partitions of a node verify and nothing is known to be damaged.
func (c *testCluster) whole(i int) {
	c.t.Helper()
	n := c.nodes[i]
	c.wait("replicas to be whole", func() bool { return len(n.scrubber.FindDamaged(c.t.Context())) == 0 && n.scrubber.Stats().Damaged == 0 })
}

// Scrubbing restores damaged replicas of a leader, a follower and the metadata group from other nodes, while they take writes.
func TestScrubRestores(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3) // the test starts each pass: a short ScrubInterval would let the comparison of replicas repair them first
		keys := c.keys()
		for _, k := range keys {
			c.must("put", c.put(0, k))
			c.must("put", c.put(0, fmt.Sprintf("%s/more", k)))
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		wrote := make(chan int)
		go func() { wrote <- c.keepWriting(ctx, keys) }()
		s := c.nodes[0].router.State()
		first, last := s.Placement[1][0].Node(), s.Placement[1][2].Node()
		for _, id := range []ring.NodeID{first, last} {
			for i, n := range c.nodes {
				if n.ID() == id {
					c.lose(i, 1, keys[1])
					n.scrubber.Pass(t.Context())
					c.whole(i)
					c.wait("the count of restored replicas", func() bool { return n.scrubber.Stats().Restored > 0 })
					c.wait("the key", func() bool { return c.get(i, keys[1], true) == nil })
				}
			}
		}
		c.lose(2, ring.MetaPartition, "cluster")
		c.nodes[2].scrubber.Pass(t.Context())
		c.whole(2)
		cancel()
		if n := <-wrote; n == 0 {
			t.Error("nothing was written meanwhile")
		}
		for i, n := range c.nodes {
			for _, k := range keys {
				c.must("get", c.get(i, k, false))
			}
			c.must("run", n.Err())
		}
	})
}

func (c *testCluster) keepWriting(ctx context.Context, names []string) int {
	n := 0
	for ctx.Err() == nil {
		one, cancel := context.WithTimeout(ctx, 10*time.Second)
		_, _, err := c.nodes[n%len(c.nodes)].Write(one, keys.Write{Key: []byte(names[n%len(names)]), Value: []byte("v")})
		cancel()
		if err == nil {
			n++
		}
	}
	return n
}

// everywhere waits until all nodes have n numbered keys. The last key says nothing of those in other partitions.
func (c *testCluster) everywhere(format string, n int) {
	c.t.Helper()
	for k := range n {
		for i := range c.nodes {
			eventually(c.t, func() error { return c.get(i, fmt.Sprintf(format, k), true) })
		}
	}
}

// A read that finds damage has the replica restored at once. A pass replaces the damaged table.
func TestDamagedTableIsReplaced(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachDamage(t, func(t *testing.T, kind rot.Kind) {
		c := newTestCluster(t, 3)
		n := c.nodes[2]
		value := bytes.Repeat([]byte("unmistakable"), 400) // too long for the cache
		for i := range 50 {
			_, _, err := n.Write(t.Context(), keys.Write{Key: fmt.Appendf(nil, "key/%d", i), Value: value})
			c.must("put", err)
		}
		c.everywhere("key/%d", 50)
		c.flush(2)
		c.must("compact", n.tables.Compact())
		damageInTables(t, kind, datadir.Engine(n.cfg.DataDir), value[:600])
		for i := range 50 {
			c.must("get", c.get(2, fmt.Sprintf("key/%d", i), true)) // from another replica if need be
		}
		c.wait("a replica restored because of a read", func() bool { return n.scrubber.Stats().Restored > 0 })
		n.scrubber.Pass(t.Context())
		if err := n.tables.Scrub(t.Context(), nil); err != nil {
			t.Errorf("after a pass: %v", err)
		}
		c.whole(2)
		for i := range 50 {
			it, err := n.Get(t.Context(), fmt.Appendf(nil, "key/%d", i), true)
			if err != nil || !bytes.Equal(it.Value, value) {
				t.Errorf("key/%d: %d bytes, %v", i, len(it.Value), err)
			}
		}
	})
}

// A compaction that meets a damaged key has the node repair itself, without a read or a scheduled pass.
func TestCompactionFindsDamage(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachDamage(t, func(t *testing.T, kind rot.Kind) {
		c := newTestCluster(t, 3)
		n := c.nodes[2]
		for i := range 50 {
			c.must("put", c.put(2, fmt.Sprintf("%d/unmistakable", i)))
		}
		c.everywhere("%d/unmistakable", 50)
		c.flush(2)
		c.must("compact", n.tables.Compact())
		c.must("put", c.put(2, "another")) // first, or the put might meet the damage
		c.wait("something to merge it with", func() bool { return c.get(2, "another", true) == nil })
		damageInTables(t, kind, datadir.Engine(n.cfg.DataDir), []byte("/unmistakable"))
		c.flush(2)
		_ = n.tables.Compact() // it meets the damage
		c.wait("a pass", func() bool { return n.scrubber.Stats().Passes > 0 })
		c.whole(2)
		c.must("scrub", n.tables.Scrub(t.Context(), nil))
		for i := range 50 {
			c.must("get", c.get(2, fmt.Sprintf("%d/unmistakable", i), true))
		}
	})
}

// damageInTables damages the first occurrence of text in each table.
func damageInTables(t testing.TB, kind rot.Kind, dir string, text []byte) {
	t.Helper()
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range tables {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		at := bytes.Index(b, text)
		if at < 0 {
			continue
		}
		if err := kind.File(path, at); err != nil {
			t.Fatal(err)
		}
	}
}
