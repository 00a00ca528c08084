package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// copyOf is the configuration of a node with a copy of another's data directory and ports of its own.
func copyOf(t *testing.T, c Config) Config {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(dir, os.DirFS(c.DataDir)); err != nil {
		t.Fatal(err)
	}
	c.DataDir, c.Peer, c.Gossip = dir, "127.0.0.1:0", "127.0.0.1:0"
	return c
}

// stopsAsDuplicate waits until a node stops because another process runs with its identity.
func stopsAsDuplicate(t *testing.T, n *Node) {
	t.Helper()
	select {
	case <-n.Done():
	case <-time.After(30 * time.Second):
		t.Fatal("runs beside the other process")
	}
	if err := n.Err(); !errors.Is(err, membership.ErrDuplicateNode) {
		t.Fatalf("stopped with %v", err)
	}
	t.Log(n.Err())
}

// A copy of a data directory does not start while the original runs at the address in the copy. No other node is needed to detect
// that.
func TestCopyOfALoneNode(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		tc := emptyCluster(t)
		c := tc.config("n1")
		c.Peer = tc.addrs(1)[0]
		n, err := Start(c)
		if err != nil {
			t.Fatal(err)
		}
		incarnation(t, n)
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		duplicate := copyOf(t, c)
		n = start(t, c)
		ready(t, n)
		if n, err := Start(duplicate); !errors.Is(err, membership.ErrDuplicateNode) {
			if n != nil {
				_ = n.Close()
			}
			t.Fatalf("the copy started: %v", err)
		}
		put(t, n, "k", "v")
		if n.Err() != nil {
			t.Errorf("the original: %v", n.Err())
		}
	})
}

// The original does not start at its old address if a copy runs elsewhere.
func TestOriginalAfterItsCopy(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		tc := emptyCluster(t)
		first := start(t, tc.config("n1"))
		ready(t, first)
		c := tc.config("n2")
		c.Peer, c.Join = tc.addrs(1)[0], []string{first.gossip.Addr()}
		original, err := Start(c)
		if err != nil {
			t.Fatal(err)
		}
		ready(t, original)
		if err := original.Close(); err != nil {
			t.Fatal(err)
		}
		duplicate := start(t, copyOf(t, c))
		ready(t, duplicate)
		c.Join = nil // it knows the others
		if n, err := Start(c); !errors.Is(err, membership.ErrDuplicateNode) {
			if n != nil {
				_ = n.Close()
			}
			t.Fatalf("the original started: %v", err)
		}
		put(t, duplicate, "k", "v")
	})
}

// Of a directory and its copy, the process that is connected first goes on. The other members refuse the second one, also if
// both have moved.
func TestCopyOfAMember(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		tc := emptyCluster(t)
		nodes := []*Node{start(t, tc.config("n1"))}
		ready(t, nodes[0])
		var c Config
		for _, name := range []string{"n2", "n3"} {
			c = tc.config(name)
			c.Join = []string{nodes[0].gossip.Addr()}
			n, err := Start(c)
			if err != nil {
				t.Fatal(err)
			}
			nodes = append(nodes, n)
			if name == "n2" {
				t.Cleanup(func() { _ = n.Close() })
			}
		}
		for _, n := range nodes {
			ready(t, n)
		}
		if err := nodes[2].Close(); err != nil {
			t.Fatal(err)
		}
		for _, order := range []string{"original first", "copy first"} {
			firstConfig, secondConfig := c, copyOf(t, c)
			if order == "copy first" {
				firstConfig, secondConfig = secondConfig, firstConfig
			}
			first, err := Start(firstConfig)
			if err != nil {
				t.Fatalf("%s: %v", order, err)
			}
			ready(t, first)
			incarnation(t, first)
			second, err := Start(secondConfig)
			if err != nil && !errors.Is(err, membership.ErrDuplicateNode) {
				t.Fatalf("%s: %v", order, err)
			}
			if err == nil {
				stopsAsDuplicate(t, second)
				_ = second.Close()
			}
			put(t, first, "k", order)
			if first.Err() != nil {
				t.Errorf("%s: %v", order, first.Err())
			}
			if err := first.Close(); err != nil {
				t.Error(err)
			}
		}
	})
}

// A node that restarts at once is not taken for a second process.
func TestRestartIsNoDuplicate(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		tc := emptyCluster(t)
		first := start(t, tc.config("n1"))
		ready(t, first)
		c := tc.config("n2")
		c.Peer, c.Join = tc.addrs(1)[0], []string{first.gossip.Addr()}
		for range 3 {
			n, err := Start(c)
			if err != nil {
				t.Fatal(err)
			}
			ready(t, n)
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// Of two processes that run from copies of one directory, both at new addresses, neither votes: the other member alone makes
// no majority, so there is no leader until one of the two stops.
func TestTwoCopiesAtNewAddresses(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		tc := emptyCluster(t)
		var nodes []*Node
		var configs []Config
		for _, name := range []string{"n1", "n2", "n3"} {
			c := tc.config(name)
			if len(nodes) > 0 {
				c.Join = []string{nodes[0].gossip.Addr()}
			}
			n, err := Start(c)
			if err != nil {
				t.Fatal(err)
			}
			nodes, configs = append(nodes, n), append(configs, c)
		}
		for _, n := range nodes {
			ready(t, n)
		}
		put(t, nodes[0], "k", "v")
		for _, n := range nodes {
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
		}
		configs[0].Gossip = tc.addrs(1)[0]
		one := start(t, configs[0])
		original, duplicate := configs[2], copyOf(t, configs[2])
		original.Join, duplicate.Join = []string{configs[0].Gossip}, []string{configs[0].Gossip}
		first := start(t, original)
		second, err := Start(duplicate)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range []*Node{first, second} {
			eventually(t, func() error {
				if err := n.Ready(t.Context()); err == nil || !strings.Contains(err.Error(), "second process") {
					return fmt.Errorf("ready: %v", err)
				}
				return nil
			})
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // longer than a quarantine and an election take
		defer cancel()
		if _, _, err := one.Write(ctx, keys.Write{Key: []byte("k"), Value: []byte("lost")}); !errors.Is(err, router.ErrUnavailable) {
			t.Fatalf("write without a majority: %v", err)
		}
		if err := errors.Join(first.Err(), second.Err(), second.Close()); err != nil {
			t.Fatal(err)
		}
		ready(t, one)
		ready(t, first)
		put(t, first, "k", "w")
	})
}
