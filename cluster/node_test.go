package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

func put(t *testing.T, n *Node, key, value string) command.Result {
	t.Helper()
	res, _, err := n.Write(t.Context(), keys.Write{Key: []byte(key), Value: []byte(value)})
	if err != nil {
		t.Fatalf("put %s: %v", key, err)
	}
	return res
}

func TestOneNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyCluster(t).config("n1")
		n := start(t, c)
		ready(t, n)
		if res := put(t, n, "k", "v"); res.Status != command.StatusCreated {
			t.Errorf("first put: %v", res.Status)
		}
		it, err := n.Get(t.Context(), []byte("k"), false)
		if err != nil || string(it.Value) != "v" {
			t.Errorf("get: %q, %v", it.Value, err)
		}
		if _, err := n.Get(t.Context(), []byte("other"), false); !errors.Is(err, engine.ErrNotFound) {
			t.Errorf("get of an absent key: %v", err)
		}
		_, _, err = n.Write(t.Context(), keys.Write{Key: []byte("k"), Cond: command.Condition{IfNoneMatchAny: true}})
		if cond := new(keys.ConditionError); !errors.As(err, &cond) || cond.Version != it.Version {
			t.Errorf("put if absent: %v", err)
		}
	})
}

func TestRestartKeepsEverything(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyCluster(t).config("n1")
		n, err := Start(c)
		if err != nil {
			t.Fatal(err)
		}
		ready(t, n)
		for i := range 50 {
			put(t, n, fmt.Sprintf("k%d", i), "v")
		}
		before, err := n.members.Describe()
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		n = start(t, c)
		ready(t, n)
		after, err := n.members.Describe()
		if err != nil || after.ClusterID != before.ClusterID {
			t.Errorf("cluster %s became %s, %v", before.ClusterID, after.ClusterID, err)
		}
		page, err := n.List(t.Context(), listing.List{Limit: 1000, MaxBytes: 1 << 20})
		if err != nil || len(page.Items) != 50 || page.Next != nil {
			t.Errorf("%d items, next %q, %v", len(page.Items), page.Next, err)
		}
	})
}

// Any of three nodes answers all requests, whichever leads. This test has real sockets and real time.
func TestThreeNodes(t *testing.T) {
	t.Parallel()
	tc := clusterOnSockets(t)
	nodes := []*Node{start(t, tc.config("n1"))}
	ready(t, nodes[0])
	for _, name := range []string{"n2", "n3"} {
		c := tc.config(name)
		c.Join = []string{nodes[0].gossip.Addr()}
		nodes = append(nodes, start(t, c))
	}
	for _, n := range nodes {
		ready(t, n)
	}
	for i := range 30 {
		put(t, nodes[i%3], fmt.Sprintf("k%02d", i), "v")
	}
	for _, n := range nodes {
		var keys []string
		l := listing.List{Limit: 7, MaxBytes: 1 << 20}
		for {
			page, err := n.List(t.Context(), l)
			if err != nil {
				t.Fatal(err)
			}
			for _, it := range page.Items {
				keys = append(keys, string(it.Key))
			}
			if page.Next == nil {
				break
			}
			l.Start = page.Next
		}
		if len(keys) != 30 || keys[0] != "k00" || keys[29] != "k29" {
			t.Errorf("listed %v", keys)
		}
	}
}

// A node is ready while some partitions have no leader, also if it was started after their loss.
func TestReadyWithoutSomePartitions(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		tc := emptyCluster(t)
		c := tc.config("n1")
		c.Replicas = 1
		one, err := Start(c)
		if err != nil {
			t.Fatal(err)
		}
		ready(t, one)
		other := tc.config("n2")
		other.Join = []string{one.gossip.Addr()}
		two := start(t, other)
		ready(t, two)
		leaders := func() (n []int) { // by member
			d, err := one.members.Describe()
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range d.Members {
				n = append(n, m.Leaders)
			}
			return n
		}
		eventually(t, func() error {
			if n := leaders(); n[1] < 4 {
				return fmt.Errorf("the members lead %v partitions, n2 not yet its share", n)
			}
			return nil
		})
		ready(t, one)
		if err := two.Close(); err != nil {
			t.Fatal(err)
		}
		i := 0
		eventually(t, func() error { // it looks for a lost leader in vain
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			i++
			_, _, _ = one.Write(ctx, keys.Write{Key: fmt.Append(nil, i)}) // fails where the partition is lost
			if n := leaders(); n[0]+n[1] == 8 {
				return errors.New("all partitions seem to have a leader")
			}
			return nil
		})
		if err := one.Ready(t.Context()); err != nil {
			t.Errorf("with half of the partitions: %v", err)
		}
		if err := one.Close(); err != nil {
			t.Fatal(err)
		}
		ready(t, start(t, c))
	})
}

// A node that is not admitted refuses all requests.
func TestNotMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyCluster(t).config("n2")
		c.Join = []string{"127.0.0.1:1"}
		n := start(t, c)
		if err := n.Ready(t.Context()); !errors.Is(err, router.ErrNotMember) {
			t.Errorf("ready: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, _, err := n.Write(ctx, keys.Write{Key: []byte("k")}); !errors.Is(err, router.ErrNotMember) {
			t.Errorf("write: %v", err)
		}
		if _, err := n.Get(ctx, []byte("k"), false); !errors.Is(err, router.ErrNotMember) {
			t.Errorf("get: %v", err)
		}
	})
}

func TestDataDirectory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyCluster(t).config("n1")
		n, err := Start(c)
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		refuses := func(c Config, words string) {
			t.Helper()
			n, err := Start(c)
			if err == nil {
				_ = n.Close()
				t.Fatal("started")
			}
			if !strings.Contains(err.Error(), words) {
				t.Errorf("refused with %q, want a word of %q", err, words)
			}
		}

		other := c
		other.Name = "n9"
		refuses(other, `belongs to node "n1"`)

		n = start(t, c)
		refuses(c, "use")
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}

		identity := filepath.Join(c.DataDir, "node.json")

		whole, err := os.ReadFile(identity)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(identity, whole[:10], 0o600); err != nil {
			t.Fatal(err)
		}
		refuses(c, "is damaged")

		if err := os.Remove(identity); err != nil {
			t.Fatal(err)
		}
		refuses(c, "has no node.json")
	})
}

// A raft log whose end was cut off lacks votes: the node never starts with it.
func TestRefusesACutLog(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyCluster(t).config("n1")
		n, err := Start(c)
		if err != nil {
			t.Fatal(err)
		}
		ready(t, n)
		segments, err := filepath.Glob(filepath.Join(c.DataDir, "log", "*.seg"))
		if err != nil {
			t.Fatal(err)
		}
		segment := slices.Max(segments) // the one that is written to
		old, err := os.ReadFile(segment)
		if err != nil {
			t.Fatal(err)
		}
		put(t, n, "k", "v")
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(segment, old, 0o600); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			n, err := Start(c)
			if err == nil {
				_ = n.Close()
				t.Fatal("started")
			}
			if !strings.Contains(err.Error(), segment) || !strings.Contains(err.Error(), "move its data directory away") {
				t.Errorf("refused with %q", err)
			}
		}
	})
}

func incarnation(t *testing.T, n *Node) uint64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	number, err := n.Incarnation().Wait(ctx)
	if err != nil || number == 0 || number != n.Incarnation().Current() {
		t.Fatalf("incarnation %d, awaited %d, %v", n.Incarnation().Current(), number, err)
	}
	return number
}

// Every start of a node has a number of its own, higher than those before.
func TestIncarnationGrows(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyCluster(t).config("n1")
		last := uint64(0)
		for range 3 {
			n, err := Start(c)
			if err != nil {
				t.Fatal(err)
			}
			if number := incarnation(t, n); number <= last {
				t.Errorf("incarnation %d after %d", number, last)
			} else {
				last = number
			}
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestNoIncarnationBeforeAdmission(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyCluster(t).config("n2")
		c.Join = []string{"127.0.0.1:1"}
		n := start(t, c)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if number, err := n.Incarnation().Wait(ctx); !errors.Is(err, context.DeadlineExceeded) || number != 0 || n.Incarnation().Current() != 0 {
			t.Errorf("incarnation %d, %v", number, err)
		}
	})
}
