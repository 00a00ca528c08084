package systemtest

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// changeAddresses gives nodes new addresses. They join with the address of the first one.
func changeAddresses(f *fleet.Fleet, nodes ...*fleet.Node) {
	f.T.Helper()
	ports := freeport.Addrs(f.T, 3*len(nodes))
	for i, p := range nodes {
		p.HTTP, p.Peer, p.Gossip = ports[3*i], ports[3*i+1], ports[3*i+2]
		p.Join = nodes[0].Gossip
	}
}

// startThreeWithKeys starts a cluster of three nodes with n keys.
func startThreeWithKeys(t *testing.T, n int) *fleet.Fleet {
	t.Helper()
	f := fleet.New(t, 3)
	f.Extra = []string{"--partitions", "8"}
	f.Start(0)
	f.Ready(0)
	f.Start(1)
	f.Start(2)
	f.Ready(0, 1, 2)
	c := f.Client()
	defer c.Close()
	f.Settled(c, 3)
	fill(t, c, n)
	return f
}

// TestNewAddresses shows that nodes can restart with other addresses: the cluster has all data, and learns the new
// addresses.
func TestNewAddresses(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testNewAddresses, fleet.Secured, fleet.Today)
}

func testNewAddresses(t *testing.T) {
	f := startThreeWithKeys(t, 50)
	a, b, d := f.Nodes[0], f.Nodes[1], f.Nodes[2]
	restartElsewhere(f, "all nodes at new addresses, found by --join alone", func() { changeAddresses(f, a, b, d) }, 0, 1, 2)
	restartElsewhere(f, "all nodes at each other's addresses", func() {
		a.HTTP, b.HTTP, d.HTTP = b.HTTP, d.HTTP, a.HTTP
		a.Peer, b.Peer, d.Peer = b.Peer, d.Peer, a.Peer
		a.Gossip, b.Gossip, d.Gossip = b.Gossip, d.Gossip, a.Gossip
		a.Join, b.Join, d.Join = "", "", ""
	}, 0, 1, 2)
	restartElsewhere(f, "two nodes at new addresses while the third runs", func() {
		changeAddresses(f, b, d)
		b.Join, d.Join = "", ""
	}, 1, 2)
}

// restartElsewhere kills nodes, calls changeAddresses, starts them again, and checks the data and the addresses.
func restartElsewhere(f *fleet.Fleet, what string, changeAddresses func(), nodes ...int) {
	f.T.Helper()
	for _, i := range nodes {
		f.Nodes[i].Kill()
	}
	changeAddresses()
	begun := time.Now()
	for _, i := range nodes {
		f.Start(i)
	}
	f.Ready(0, 1, 2)
	f.T.Logf("%s: ready after %v", what, time.Since(begun).Round(time.Millisecond))
	c := f.Client()
	defer c.Close()
	check(f.T, c, 50)
	if _, err := c.Put(f.T.Context(), "after", []byte(what)); err != nil {
		f.T.Errorf("%s: put: %v", what, err)
	}
	for _, p := range f.Nodes {
		awaitAddresses(f, p)
	}
}

// TestCopyOfAHangingNode starts a copy of a node's data directory at a new address while the original hangs and
// another node is dead. It shows that the copy's vote does not count, which would allow two majorities, and that the
// copy ends when the original continues.
func TestCopyOfAHangingNode(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testCopyOfAHangingNode, fleet.Today, fleet.Secured)
}

func testCopyOfAHangingNode(t *testing.T) {
	f := startThreeWithKeys(t, 10)
	original := f.Nodes[2]
	other := &fleet.Node{Name: "n3", Binary: fleet.Binary(t), Dir: filepath.Join(t.TempDir(), "copy"), Secured: f.Nodes[2].Secured}
	f.Nodes[1].Kill()
	original.Signal(syscall.SIGSTOP)
	if err := os.CopyFS(other.Dir, os.DirFS(original.Dir)); err != nil {
		t.Fatal(err)
	}
	changeAddresses(f, other)
	other.Join = f.Nodes[0].Gossip
	f.Nodes = append(f.Nodes, other)
	f.Start(3)
	c, err := f.Nodes[0].Connect(client.Config{}) // the others hang, or end under a request
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second) // longer than a quarantine and an election take
	defer cancel()
	if _, err := c.Put(ctx, "k", []byte("v")); err == nil {
		t.Error("a put was acknowledged without a majority")
	}
	original.Signal(syscall.SIGCONT)
	deadline := time.Now().Add(fleet.Patience)
	for {
		_, err := c.Put(t.Context(), "k", []byte("w"))
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("put with the original: %v", err)
		}
		f.Pause(50 * time.Millisecond)
	}
	select {
	case <-other.Exited():
	case <-time.After(fleet.Patience):
		t.Fatal("the copy runs beside the original")
	}
	if !strings.Contains(other.Log.String(), "another process runs with this node's identity") {
		t.Error("the copy does not say why it stopped")
	}
}

// awaitAddresses waits until a node has applied the current addresses of all nodes. It then knows them after a kill too.
func awaitAddresses(f *fleet.Fleet, p *fleet.Node) {
	f.T.Helper()
	c, err := p.Connect(client.Config{Direct: true})
	if err != nil {
		f.T.Fatal(err)
	}
	defer c.Close()
	deadline := time.Now().Add(fleet.Patience)
	for {
		cl, err := c.Cluster(f.T.Context())
		stale := err != nil
		if err == nil {
			for i, n := range cl.Nodes {
				stale = stale || n.HTTP != f.Nodes[i].HTTP
			}
		}
		if !stale {
			return
		}
		if time.Now().After(deadline) {
			f.T.Fatalf("the cluster state has old addresses: %+v, %v", cl.Nodes, err)
		}
		f.Pause(50 * time.Millisecond)
	}
}
