package systemtest

import (
	"context"
	"flag"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/tier"
)

var killFor = flag.Duration("kill-for", 20*time.Second, "how long TestKill kills nodes, at least")

// TestKill shows that no acknowledged write is lost and that the history of every key is linearizable, while nodes
// are killed with SIGKILL and restarted, one at a time and all at once.
func TestKill(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	fleet.InWay(t, testKill, fleet.Secured, fleet.Today, fleet.Mixed)
}

func testKill(t *testing.T) {
	f := fleet.New(t, 3)
	f.Start(0)
	f.Ready(0)
	f.Start(1)
	f.Start(2)
	f.Ready(0, 1, 2)

	l := newLoad(f, 60, 3*time.Second)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { l.run(ctx, 8) })
	kills := 0
	for round, begun := 0, time.Now(); round < 4 || time.Since(begun) < *killFor; round++ { // four rounds have each kind of kill
		f.Pause(time.Second)
		if round%4 == 3 {
			restartAll(f)
			kills += 3
			continue
		}
		i := round % 4
		f.Nodes[i].Kill()
		kills++
		f.Pause(time.Second)
		f.Start(i)
		f.Ready(i)
	}
	f.Eventually("100 writes are acknowledged", func() bool { return l.acked.Load() >= 100 })
	cancel()
	wg.Wait()
	f.Ready(0, 1, 2)
	if err := l.readAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d kills; %d writes acknowledged, %d unknown, %d requests refused %v", kills, l.acked.Load(), l.unknown.Load(), l.refused.Load(), l.errs)
	l.history.check(t)
}

// restartAll kills all nodes, as a power failure would, and starts them again.
func restartAll(f *fleet.Fleet) {
	for _, p := range f.Nodes {
		p.Kill()
	}
	for i := range f.Nodes {
		f.Start(i)
	}
	f.Ready(0, 1, 2)
}
