package systemtest

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// TestSwitchoverToMorePartitions suspends a cluster with one partition in the midst of transactions, appends and the commits of a consumer
// group. The promoted cluster with 64 must fit the histories of the clients, have each entry once, and let the group handle it once.
func TestSwitchoverToMorePartitions(t *testing.T) {
	tier.Search(t)
	workers := workerCommands(t, checkout)
	old, next := newMixedGroup(t, 3, "--partitions", "1"), newMixedGroup(t, 3, "--partitions", "64")
	dir := t.TempDir()
	a := old.NewArchiver(dir, dir)
	old.addWorker("go", workers["go"]...)
	old.addWorker("python", workers["python"]...)
	l := startLoad(old.Fleet, workload.Config{
		Parts: workload.Bank | workload.Lists | workload.Receipts | workload.Journals, Clients: 2, Pause: briskPause,
	})
	stopAppends := old.keepGrowing()

	a.Start()
	a.AwaitMoment(old.c)
	a.NewFollower(next.Fleet).Start()
	awaitStandby(next.Fleet, a.AwaitMoment(old.c))
	l.require(l.enough)
	old.awaitMoreEffects()

	l.switchOver(a, next.Fleet)

	old.successor.Store(next.c)
	_ = old.c.Close() // ends the retries at the suspended cluster
	for _, w := range old.workers {
		old.kill(w)
		next.addWorker(w.language, w.args...)
	}
	for _, node := range old.Nodes {
		node.Kill()
	}
	next.awaitMoreEffects()
	stopAppends()
	next.appended = old.appended
	next.check()
}

// switchOver suspends the cluster under its load, promotes a standby, and ends the load. The standby must fit the histories of the clients.
func (l *load) switchOver(a *fleet.Archiver, standby *fleet.Fleet) {
	t := l.f.T
	t.Helper()
	t.Log(a.Must(standby, "switchover", a.Target, "--from", l.f.Nodes[0].HTTP))
	l.Close()
	closed := l.trace.Now() // a read that begins now must see every acknowledged write
	l.sawRestored(standby, closed, closed+time.Millisecond)
	l.check()
}

// keepGrowing appends entries until stop is called, which waits until all are acknowledged.
func (g *mixedGroup) keepGrowing() (stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for !stopped.Load() && !g.T.Failed() {
			g.grow(64)()
		}
	})
	stop = func() {
		stopped.Store(true)
		running.Wait()
	}
	g.T.Cleanup(stop)
	return stop
}

// awaitMoreEffects waits until each worker has handled some hundred more entries.
func (g *mixedGroup) awaitMoreEffects() {
	for _, w := range g.workers {
		before := g.handledBy(w)
		g.Eventually("the "+w.language+" worker handles entries", func() bool { return g.handledBy(w) > before+200 })
	}
}
