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
	"github.com/ringkv/ringkv/internal/freeport"
	"github.com/ringkv/ringkv/internal/tier"
)

// changeAddresses gives nodes new addresses. They join with the address of the first one.
func (f *fleet) changeAddresses(nodes ...*process) {
	f.t.Helper()
	ports := freeport.ForTest(f.t, 3*len(nodes))
	for i, p := range nodes {
		p.http, p.peer, p.gossip = ports[3*i], ports[3*i+1], ports[3*i+2]
		p.join = nodes[0].gossip
	}
}

// startThreeWithKeys starts a cluster of three nodes with n keys.
func startThreeWithKeys(t *testing.T, n int) *fleet {
	t.Helper()
	f := newFleet(t, 3)
	f.extra = []string{"--partitions", "8"}
	f.start(0)
	f.ready(0)
	f.start(1)
	f.start(2)
	f.ready(0, 1, 2)
	c := f.client()
	defer c.Close()
	f.settled(c, 3)
	fill(t, c, n)
	return f
}

// TestNewAddresses shows that nodes can restart with other addresses: the cluster has all data, and learns the new
// addresses.
func TestNewAddresses(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inWay(t, testNewAddresses, secured, today)
}

func testNewAddresses(t *testing.T) {
	f := startThreeWithKeys(t, 50)
	a, b, d := f.nodes[0], f.nodes[1], f.nodes[2]
	f.restartElsewhere("all nodes at new addresses, found by --join alone", func() { f.changeAddresses(a, b, d) }, 0, 1, 2)
	f.restartElsewhere("all nodes at each other's addresses", func() {
		a.http, b.http, d.http = b.http, d.http, a.http
		a.peer, b.peer, d.peer = b.peer, d.peer, a.peer
		a.gossip, b.gossip, d.gossip = b.gossip, d.gossip, a.gossip
		a.join, b.join, d.join = "", "", ""
	}, 0, 1, 2)
	f.restartElsewhere("two nodes at new addresses while the third runs", func() {
		f.changeAddresses(b, d)
		b.join, d.join = "", ""
	}, 1, 2)
}

// restartElsewhere kills nodes, calls changeAddresses, starts them again, and checks the data and the addresses.
func (f *fleet) restartElsewhere(what string, changeAddresses func(), nodes ...int) {
	f.t.Helper()
	for _, i := range nodes {
		f.nodes[i].kill()
	}
	changeAddresses()
	begun := time.Now()
	for _, i := range nodes {
		f.start(i)
	}
	f.ready(0, 1, 2)
	f.t.Logf("%s: ready after %v", what, time.Since(begun).Round(time.Millisecond))
	c := f.client()
	defer c.Close()
	check(f.t, c, 50)
	if _, err := c.Put(f.t.Context(), "after", []byte(what)); err != nil {
		f.t.Errorf("%s: put: %v", what, err)
	}
	for _, p := range f.nodes {
		f.awaitAddresses(p)
	}
}

// TestCopyOfAHangingNode starts a copy of a node's data directory at a new address while the original hangs and
// another node is dead. It shows that the copy's vote does not count, which would allow two majorities, and that the
// copy ends when the original continues.
func TestCopyOfAHangingNode(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inWay(t, testCopyOfAHangingNode, today, secured)
}

func testCopyOfAHangingNode(t *testing.T) {
	f := startThreeWithKeys(t, 10)
	original, other := f.nodes[2], &process{name: "n3", binary: binary, dir: filepath.Join(t.TempDir(), "copy"), secured: f.nodes[2].secured}
	f.nodes[1].kill()
	original.signal(syscall.SIGSTOP)
	if err := os.CopyFS(other.dir, os.DirFS(original.dir)); err != nil {
		t.Fatal(err)
	}
	f.changeAddresses(other)
	other.join = f.nodes[0].gossip
	f.nodes = append(f.nodes, other)
	f.start(3)
	c, err := f.nodes[0].connect(client.Config{}) // the others hang, or end under a request
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second) // longer than a quarantine and an election take
	defer cancel()
	if _, err := c.Put(ctx, "k", []byte("v")); err == nil {
		t.Error("a put was acknowledged without a majority")
	}
	original.signal(syscall.SIGCONT)
	deadline := time.Now().Add(patience)
	for {
		_, err := c.Put(t.Context(), "k", []byte("w"))
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("put with the original: %v", err)
		}
		f.pause(50 * time.Millisecond)
	}
	select {
	case <-other.exited:
	case <-time.After(patience):
		t.Fatal("the copy runs beside the original")
	}
	if !strings.Contains(other.log.String(), "another process runs with this node's identity") {
		t.Error("the copy does not say why it stopped")
	}
}

// awaitAddresses waits until a node has applied the current addresses of all nodes. It then knows them after a kill too.
func (f *fleet) awaitAddresses(p *process) {
	f.t.Helper()
	c, err := p.connect(client.Config{Direct: true})
	if err != nil {
		f.t.Fatal(err)
	}
	defer c.Close()
	deadline := time.Now().Add(patience)
	for {
		cl, err := c.Cluster(f.t.Context())
		stale := err != nil
		if err == nil {
			for i, n := range cl.Nodes {
				stale = stale || n.HTTP != f.nodes[i].http
			}
		}
		if !stale {
			return
		}
		if time.Now().After(deadline) {
			f.t.Fatalf("the cluster state has old addresses: %+v, %v", cl.Nodes, err)
		}
		f.pause(50 * time.Millisecond)
	}
}
