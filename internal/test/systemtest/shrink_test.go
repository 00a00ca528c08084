package systemtest

import (
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// TestRemoveNodesUnderLoad removes two of four nodes: one that runs, after it was drained and refilled, and one that
// is dead. It shows that no request fails when a running node leaves, and that no data is lost.
func TestRemoveNodesUnderLoad(t *testing.T) {
	tier.Search(t)
	fleet.InWay(t, testRemoveNodesUnderLoad, fleet.Secured, fleet.Today, fleet.Mixed)
}

func testRemoveNodesUnderLoad(t *testing.T) {
	f := fleet.New(t, 4)
	f.Start(0)
	f.Ready(0)
	for i := range f.Nodes[1:] {
		f.Start(i + 1)
	}
	f.Ready(0, 1, 2, 3)
	c := f.Client()
	defer c.Close()
	f.Settled(c, 4)
	fill(t, c, 500)

	l := startLoad(f, workload.Config{Strict: true, Pause: 2 * briskPause})
	for _, args := range [][]string{{"drain", "n4"}, {"drain", "n4", "--undo"}, {"remove", "n4"}} {
		t.Log(strings.TrimSpace(f.Ringkv(args...)))
	}
	select {
	case <-f.Nodes[3].Exited():
	case <-time.After(fleet.Patience):
		t.Fatal("the process of the node that left still runs")
	}
	f.Settled(c, 3)
	l.stop()
	if log := f.Nodes[3].Log.String(); strings.Contains(log, "level=ERROR") {
		t.Errorf("the node that left says\n%s", log)
	}

	f.Nodes[2].Kill()
	f.Ringkv("remove", "n3")
	f.Settled(c, 2)
	check(t, c, 500)
	l.finish(f.Nodes[:2]...)
}
