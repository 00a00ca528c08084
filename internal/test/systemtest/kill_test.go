package systemtest

import (
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

var killFor = flag.Duration("kill-for", 20*time.Second, "how long TestKill kills nodes, at least")

// TestKill runs the whole workload while nodes are killed with SIGKILL and restarted, one at a time and all at once. The
// clients must make progress while one node is down.
func TestKill(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	fleet.InWay(t, testKill, fleet.Secured, fleet.Today, fleet.Mixed)
}

func testKill(t *testing.T) {
	f := fleet.New(t, 3)
	f.OpenRedisPorts()
	f.StartAll()
	l := startLoad(f, workload.Config{Clients: 16, Pause: calmPause, LargestValue: 70 << 10, ArchiveDir: t.TempDir()})
	for round, begun := 0, time.Now(); round < 4 || time.Since(begun) < *killFor; round++ { // four rounds have each kind of kill
		l.goOn()
		if i := round % 4; i == 3 {
			restartAll(f)
		} else {
			f.Nodes[i].Kill()
			l.goOn()
			f.StartReady(i)
			l.goOn()
			killOne(f, l.faults) // it may be back before the others have elected new leaders
		}
	}
	l.goOn()
	l.finish(f.Nodes...)
}

// killOne kills a random node, and starts it again within three seconds.
func killOne(f *fleet.Fleet, rng *rand.Rand) {
	i := rng.IntN(len(f.Nodes))
	f.Nodes[i].Kill()
	f.Pause(seed.N(rng, 3*time.Second))
	f.StartReady(i)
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
