package systemtest

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// TestAddNodesUnderLoad adds two nodes to a single one, and shows that no request fails meanwhile. Then one node
// loses its disk, and its replacement gets the data from the others, so that another node can fail.
func TestAddNodesUnderLoad(t *testing.T) {
	tier.Search(t)
	fleet.InWay(t, testAddNodesUnderLoad, fleet.Mixed, fleet.Today, fleet.Secured)
}

func testAddNodesUnderLoad(t *testing.T) {
	f := fleet.New(t, 3)
	f.Start(0)
	f.Ready(0)
	c := f.Client()
	defer c.Close()
	fill(t, c, 500)

	l := startLoad(f, workload.Config{Strict: true, Pause: 2 * briskPause})
	f.Start(1)
	f.Ready(1)
	f.Start(2)
	f.Ready(2)
	f.Settled(c, 3)
	l.stop()

	f.Nodes[1].Kill()
	if err := os.RemoveAll(f.Nodes[1].Dir); err != nil {
		t.Fatal(err)
	}
	f.Start(1)
	f.Ready(1)
	f.Settled(c, 3)
	f.Nodes[0].Kill()
	check(t, c, 500)
	l.finish(f.Nodes[1:]...)
}

func fill(t *testing.T, c *client.Client, n int) {
	t.Helper()
	for i := range n {
		if _, err := c.Put(t.Context(), fmt.Sprintf("fill/%d", i), fmt.Appendf(nil, "value %d", i)); err != nil {
			t.Fatal(err)
		}
	}
}

func check(t *testing.T, c *client.Client, n int) {
	t.Helper()
	for i := range n {
		key := fmt.Sprintf("fill/%d", i)
		item, err := c.Get(t.Context(), key)
		if err != nil || string(item.Value) != fmt.Sprintf("value %d", i) {
			t.Fatalf("get %s = %q, %v", key, item.Value, err)
		}
	}
}

// TestDuplicateNodeName shows that a node does not start if another one with the same name is alive.
func TestDuplicateNodeName(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testDuplicateNodeName, fleet.Mixed, fleet.Today, fleet.Secured)
}

func testDuplicateNodeName(t *testing.T) {
	f := fleet.New(t, 2)
	f.Nodes[1].Name = f.Nodes[0].Name
	f.Start(0)
	f.Ready(0)
	f.Start(1)
	select {
	case <-f.Nodes[1].Exited():
	case <-time.After(fleet.Patience):
		t.Fatal("a second node with the same name still runs")
	}
	if ok, reason := f.Nodes[0].IsReady(); !ok {
		t.Errorf("the first node is not ready any more: %s", reason)
	}
}

// TestStopAndRestart shows that a node ends soon after SIGTERM, and has all data when it starts again.
func TestStopAndRestart(t *testing.T) {
	t.Parallel()
	fleet.InWay(t, testStopAndRestart, fleet.Secured, fleet.Today)
}

func testStopAndRestart(t *testing.T) {
	f := fleet.New(t, 1)
	f.Start(0)
	f.Ready(0)
	c := f.Client()
	defer c.Close()
	fill(t, c, 100)
	if err := f.Nodes[0].Stop(); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Get(t.Context(), "fill/1"); !errors.Is(err, client.ErrUnavailable) {
		t.Errorf("get from a stopped cluster: %v, want ErrUnavailable", err)
	}
	f.Start(0)
	f.Ready(0)
	check(t, c, 100)
}
