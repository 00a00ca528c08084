package systemtest

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/tier"
)

// TestRemoveNodesUnderLoad removes two of four nodes: one that runs, after it was drained and refilled, and one that
// is dead. It shows that no request fails when a running node leaves, and that no data is lost.
func TestRemoveNodesUnderLoad(t *testing.T) {
	tier.Long(t)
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

	l := newLoad(f, 60, 3*time.Second)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { l.run(ctx, 8) })
	for _, args := range [][]string{{"drain", "n4"}, {"drain", "n4", "--undo"}, {"remove", "n4"}} {
		t.Log(strings.TrimSpace(f.Ringkv(args...)))
	}
	select {
	case <-f.Nodes[3].Exited():
	case <-time.After(fleet.Patience):
		t.Fatal("the process of the node that left still runs")
	}
	f.Settled(c, 3)
	cancel()
	wg.Wait()
	t.Logf("a node has left: %d writes acknowledged meanwhile", l.acked.Load())
	if n := l.unknown.Load() + l.refused.Load(); n > 0 {
		t.Errorf("%d requests failed while a node left: %v", n, l.errs)
	}
	if log := f.Nodes[3].Log.String(); strings.Contains(log, "level=ERROR") {
		t.Errorf("the node that left says\n%s", log)
	}

	f.Nodes[2].Kill()
	f.Ringkv("remove", "n3")
	f.Settled(c, 2)
	check(t, c, 500)
	if err := l.readAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	l.history.check(t)
}
