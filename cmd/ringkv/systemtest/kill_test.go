package systemtest

import (
	"context"
	"flag"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/tier"
)

var killFor = flag.Duration("kill-for", 20*time.Second, "how long TestKill kills nodes, at least")

// TestKill shows that no acknowledged write is lost and that the history of every key is linearizable, while nodes
// are killed with SIGKILL and restarted, one at a time and all at once.
func TestKill(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inWay(t, testKill, secured, today, mixed)
}

func testKill(t *testing.T) {
	f := newFleet(t, 3)
	f.start(0)
	f.ready(0)
	f.start(1)
	f.start(2)
	f.ready(0, 1, 2)

	l := newLoad(f, 60, 3*time.Second)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { l.run(ctx, 8) })
	kills := 0
	for round, begun := 0, time.Now(); round < 4 || time.Since(begun) < *killFor; round++ { // four rounds have each kind of kill
		f.pause(time.Second)
		if round%4 == 3 {
			restartAll(f)
			kills += 3
			continue
		}
		i := round % 4
		f.nodes[i].kill()
		kills++
		f.pause(time.Second)
		f.start(i)
		f.ready(i)
	}
	f.eventually("100 writes are acknowledged", func() bool { return l.acked.Load() >= 100 })
	cancel()
	wg.Wait()
	f.ready(0, 1, 2)
	if err := l.readAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d kills; %d writes acknowledged, %d unknown, %d requests refused %v", kills, l.acked.Load(), l.unknown.Load(), l.refused.Load(), l.errs)
	l.history.check(t)
}

// restartAll kills all nodes, as a power failure would, and starts them again.
func restartAll(f *fleet) {
	for _, p := range f.nodes {
		p.kill()
	}
	for i := range f.nodes {
		f.start(i)
	}
	f.ready(0, 1, 2)
}
