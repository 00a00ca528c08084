package cluster

import (
	"context"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// testCluster is some nodes in one process. A test sets the free space of their disks.
type testCluster struct {
	t     *testing.T
	nodes []*Node
	free  []atomic.Int64
}

func newTestCluster(t *testing.T, size int, changes ...func(*Config)) *testCluster {
	t.Helper()
	c := &testCluster{t: t, free: make([]atomic.Int64, size)}
	for i := range size {
		c.free[i].Store(plenty)
		cfg := Config{
			Name: fmt.Sprintf("n%d", i+1), DataDir: filepath.Join(t.TempDir(), "data"),
			HTTP: "127.0.0.1:1", Peer: "127.0.0.1:0", Gossip: "127.0.0.1:0",
			Partitions: 4, Tick: 20 * time.Millisecond, MinFreeBytes: reserve,
			freeBytes: func(string) (int64, error) { return c.free[i].Load(), nil },
		}
		for _, change := range changes {
			change(&cfg)
		}
		if i > 0 {
			cfg.Join = []string{c.nodes[0].gossip.Addr()}
		}
		n, err := Start(cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.close(i, n) })
		c.nodes = append(c.nodes, n)
	}
	for _, n := range c.nodes {
		c.wait("ready", func() bool { return n.Ready(t.Context()) == nil })
	}
	c.wait("leaders where they belong", c.settled)
	return c
}

// close closes a node with space on its disk. Without space its engine would not be closed, and goroutines would be left.
func (c *testCluster) close(i int, n *Node) {
	c.free[i].Store(plenty)
	if err := n.Close(); err != nil {
		c.t.Errorf("close: %v", err)
	}
}

func (c *testCluster) wait(what string, ok func() bool) {
	c.t.Helper()
	deadline := time.After(60 * time.Second)
	for !ok() {
		select {
		case <-deadline:
			c.t.Fatalf("waited 60 s for: %s", what)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// settled reports whether every partition is led by its preferred leader.
func (c *testCluster) settled() bool {
	s := c.nodes[0].router.State()
	for p, ids := range s.Placement {
		if len(ids) != min(len(c.nodes), s.Replicas) || c.nodes[0].router.Leader(ring.PartitionID(p)) != ids[0].Node() {
			return false
		}
	}
	return true
}

func (c *testCluster) put(i int, key string) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Second)
	defer cancel()
	_, _, err := c.nodes[i].Write(ctx, Write{Key: []byte(key), Value: []byte("v")})
	return err
}

func (c *testCluster) delete(i int, key string) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Second)
	defer cancel()
	_, _, err := c.nodes[i].Write(ctx, Write{Delete: true, Key: []byte(key)})
	return err
}

func (c *testCluster) get(i int, key string, stale bool) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Second)
	defer cancel()
	_, err := c.nodes[i].Get(ctx, []byte(key), stale)
	return err
}

// keys returns one key of each partition.
func (c *testCluster) keys() []string {
	out := make([]string, 4)
	for i := 0; ; i++ {
		p, err := c.nodes[0].router.Partition(fmt.Appendf(nil, "k%d", i))
		if err != nil {
			c.t.Fatal(err)
		}
		out[p] = fmt.Sprintf("k%d", i)
		done := true
		for _, k := range out {
			done = done && k != ""
		}
		if done {
			return out
		}
	}
}

func (c *testCluster) leads(i int) bool {
	for p := range ring.PartitionID(4) {
		if c.nodes[0].router.Leader(p) == c.nodes[i].ID() {
			return true
		}
	}
	return false
}

func (c *testCluster) must(what string, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("%s: %v", what, err)
	}
}
