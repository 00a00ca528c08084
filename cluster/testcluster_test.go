package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/network"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/tmpfs"
	"github.com/ringkv/ringkv/ring"
)

func TestMain(m *testing.M) {
	tmpfs.Use()
	// memberlist does not wait for the end of a probe, which takes up to a second.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probe"))
}

// inVirtualTime runs a test whose clock advances only while all its goroutines wait. So the test must not poll without a pause. It
// cannot have subtests.
func inVirtualTime(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) // a restore derives versions from the date
		t.Cleanup(func() { time.Sleep(time.Minute) })                       // memberlist does not wait for its goroutines
		test(t)
	})
}

// testCluster is some nodes in one process. Their network is in memory, and their files are real. A test sets the free space.
type testCluster struct {
	t        testing.TB
	network  network.Sockets
	lastPort int
	nodes    []*Node
	free     []atomic.Int64
}

// emptyCluster returns a network without nodes.
func emptyCluster(t testing.TB) *testCluster {
	host := memnet.New(1, 500*time.Microsecond).Host(netip.MustParseAddr("127.0.0.1"))
	return &testCluster{t: t, network: host, lastPort: 1000}
}

// clusterOnSockets is like emptyCluster, but has the network of the operating system. It needs real time.
func clusterOnSockets(t testing.TB) *testCluster { return &testCluster{t: t} }

// newTestCluster starts nodes, and waits until each of the four partitions has its preferred leader.
func newTestCluster(t testing.TB, size int, changes ...func(*Config)) *testCluster {
	t.Helper()
	c := emptyCluster(t)
	c.free = make([]atomic.Int64, size)
	for i := range size {
		c.free[i].Store(plenty)
		cfg := c.config(fmt.Sprint("n", i+1))
		cfg.Partitions, cfg.FreeBytes = 4, func(string) (int64, error) { return c.free[i].Load(), nil }
		for _, change := range changes {
			change(&cfg)
		}
		if i > 0 {
			cfg.Join = []string{c.nodes[0].gossip.Addr()}
		}
		c.nodes = append(c.nodes, start(t, cfg))
	}
	ready(t, c.nodes...)
	c.wait("leaders where they belong", c.settled)
	return c
}

// config configures a node with an empty directory. The node has other ports at each start.
func (c *testCluster) config(name string) Config {
	dir := filepath.Join(c.t.TempDir(), name)
	var abandoned []io.Closer // engines that found no space to close
	c.t.Cleanup(func() {
		for _, engine := range abandoned {
			_ = engine.Close()
		}
	})
	return Config{
		Name: name, DataDir: dir, HTTP: "127.0.0.1:1", Peer: "127.0.0.1:0", Gossip: "127.0.0.1:0",
		Partitions: 8, Tick: 20 * time.Millisecond, MinFreeBytes: reserve,
		Network:   c.network,
		Abandon:   func(e io.Closer) { abandoned = append(abandoned, e) },
		FreeBytes: func(string) (int64, error) { return plenty, nil },
		dial:      network.Dialer(c.network, net.Dialer{}),
	}
}

// addrs returns unused addresses of the network in memory.
func (c *testCluster) addrs(n int) (addrs []string) {
	for range n {
		c.lastPort++
		addrs = append(addrs, fmt.Sprint("127.0.0.1:", c.lastPort))
	}
	return addrs
}

// start starts a node that runs at most until the end of the test.
func start(t testing.TB, c Config) *Node {
	t.Helper()
	n, err := Start(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Errorf("close %s: %v", c.Name, err)
		}
	})
	return n
}

// close closes a node with space on its disk, so that it closes its engine and can start again.
func (c *testCluster) close(i int, n *Node) {
	c.free[i].Store(plenty)
	if err := n.Close(); err != nil {
		c.t.Errorf("close: %v", err)
	}
}

// eventually repeats try until it succeeds, for up to a minute. The pauses grow, because a try may compute much.
func eventually(t testing.TB, try func() error) {
	t.Helper()
	for began := time.Now(); ; {
		err := try()
		if err == nil {
			return
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("after a minute: %v", err)
		}
		time.Sleep(min(5*time.Millisecond+time.Since(began)/16, 100*time.Millisecond))
	}
}

func (c *testCluster) wait(what string, ok func() bool) {
	c.t.Helper()
	eventually(c.t, func() error {
		if !ok() {
			return errors.New("still waiting for: " + what)
		}
		return nil
	})
}

func ready(t testing.TB, nodes ...*Node) {
	t.Helper()
	for _, n := range nodes {
		eventually(t, func() error { return n.Ready(t.Context()) })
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
	_, _, err := c.nodes[i].Write(ctx, keys.Write{Key: []byte(key), Value: []byte("v")})
	return err
}

func (c *testCluster) delete(i int, key string) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Second)
	defer cancel()
	_, _, err := c.nodes[i].Write(ctx, keys.Write{Delete: true, Key: []byte(key)})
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
