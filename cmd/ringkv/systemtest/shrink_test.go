package systemtest

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/tier"
)

// TestRemoveNodesUnderLoad removes two of four nodes: one that runs, after it was drained and refilled, and one that
// is dead. It shows that no request fails when a running node leaves, and that no data is lost.
func TestRemoveNodesUnderLoad(t *testing.T) {
	tier.Long(t)
	inWay(t, testRemoveNodesUnderLoad, secured, today, mixed)
}

func testRemoveNodesUnderLoad(t *testing.T) {
	f := newFleet(t, 4)
	f.start(0)
	f.ready(0)
	for i := range f.nodes[1:] {
		f.start(i + 1)
	}
	f.ready(0, 1, 2, 3)
	c := f.client()
	defer c.Close()
	f.settled(c, 4)
	fill(t, c, 500)

	l := newLoad(f, 60, 3*time.Second)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { l.run(ctx, 8) })
	for _, args := range [][]string{{"drain", "n4"}, {"drain", "n4", "--undo"}, {"remove", "n4"}} {
		t.Log(strings.TrimSpace(f.ringkv(args...)))
	}
	select {
	case <-f.nodes[3].exited:
	case <-time.After(patience):
		t.Fatal("the process of the node that left still runs")
	}
	f.settled(c, 3)
	cancel()
	wg.Wait()
	t.Logf("a node has left: %d writes acknowledged meanwhile", l.acked.Load())
	if n := l.unknown.Load() + l.refused.Load(); n > 0 {
		t.Errorf("%d requests failed while a node left: %v", n, l.errs)
	}
	if log := f.nodes[3].log.String(); strings.Contains(log, "level=ERROR") {
		t.Errorf("the node that left says\n%s", log)
	}

	f.nodes[2].kill()
	f.ringkv("remove", "n3")
	f.settled(c, 2)
	check(t, c, 500)
	if err := l.readAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	l.history.check(t)
}

// ringkv runs a client command with the first node, and returns its output.
func (f *fleet) ringkv(args ...string) string {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), patience)
	defer cancel()
	out, err := f.command(ctx, f.nodes[:1], args...).CombinedOutput()
	if err != nil {
		f.t.Fatalf("ringkv %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}
