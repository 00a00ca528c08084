package systemtest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/check/watchcheck"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
)

var watchFor = flag.Duration("watch-for", 15*time.Second, "how long TestWatch writes and breaks nodes, at least")

// How much must happen during TestWatch, even if that takes longer than watchFor.
const (
	wantHops          = 100
	wantLeaderChanges = 20
	wantMoves         = 5
	wantBreaks        = 5
	wantWrites        = 300
	wantExpiring      = 100
	wantTxns          = 50
	watchAtMost       = 10 * time.Minute
)

// watchTest is the state of TestWatch.
type watchTest struct {
	t        *testing.T
	f        *fleet.Fleet
	writes   watchcheck.History
	readers  []*watchReader
	observer *observer
	breaks   int // number of nodes killed, paused or emptied
	begun    time.Time
}

// TestWatch shows that watchers receive every change exactly once, in the order of the versions, and with the id of
// its transaction. Meanwhile nodes are killed, paused, emptied and added, and each watcher continues at another node
// again and again with its cursor.
func TestWatch(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testWatch, fleet.Secured, fleet.Today, fleet.Mixed)
}

func testWatch(t *testing.T) {
	w := &watchTest{t: t, f: fleet.New(t, 4), begun: time.Now()}
	for i := range 3 {
		w.f.Start(i)
		w.f.Ready(i)
	}
	c := w.f.Client()
	defer c.Close()
	w.f.Settled(c, 3)
	w.reached("three nodes")
	w.observer = newObserver(w.f)
	w.observer.begin()
	w.startReaders()

	reading, stop := context.WithCancel(t.Context())
	defer stop()
	var readers sync.WaitGroup
	defer readers.Wait()
	defer stop()
	for _, fo := range w.readers {
		readers.Go(func() { fo.run(reading) })
	}
	readers.Go(func() { w.observer.run(reading) })

	writers := w.write()
	w.reached("enough faults")
	w.f.Settled(c, 4)
	w.reached("four nodes")
	w.writeToAllPartitions(writers[1])
	w.catchUp()
	w.reached("all events received")
	w.compare(c)
	w.reached("all compared")
	stop()
	readers.Wait()
	w.report()
}

// reached logs the progress of the test.
func (w *watchTest) reached(what string) {
	w.t.Logf("%s after %v", what, time.Since(w.begun).Round(time.Second))
}

// startReaders starts watches of different prefixes at different nodes.
func (w *watchTest) startReaders() {
	w.t.Helper()
	for i, prefix := range []string{"w/", "w/", "w/1/", "w/2/txn", ""} {
		fo := newWatchReader(w.f, i, prefix)
		w.f.Within(fleet.Patience, "the first watch", func() bool { return fo.begin(w.t.Context(), i%3) == nil })
		w.readers = append(w.readers, fo)
	}
}

// write runs writers while nodes fail, until enough has happened.
func (w *watchTest) write() []*watchcheck.Writer {
	writing, stop := context.WithCancel(w.t.Context())
	defer stop()
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	var all []*watchcheck.Writer
	pauses := newRand(w.t)
	for i := range 6 {
		s := w.newWriter(i)
		all = append(all, s)
		writers.Go(func() {
			for writing.Err() == nil {
				s.Step(writing)
				w.f.Pause(seed.N(pauses, 2*briskPause))
			}
		})
	}
	w.breakNodes()
	return all
}

func (w *watchTest) newWriter(id int) *watchcheck.Writer {
	var nodes []string
	for _, p := range w.f.Nodes {
		nodes = append(nodes, p.HTTP)
	}
	c, err := w.f.Nodes[0].Connect(client.Config{Nodes: nodes, WriteTimeout: 6 * time.Second})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = c.Close() })
	s := w.writes.NewWriter(c, fmt.Sprintf("w/%d/", id), rand.New(rand.NewPCG(seedOf(w.t), uint64(id))))
	if id == 0 {
		s.Timeout = 150 * time.Millisecond
	}
	return s
}

// breakNodes adds a fourth node, and then makes one node after the other fail.
func (w *watchTest) breakNodes() {
	begun := time.Now()
	w.f.Pause(time.Second)
	w.f.Start(3)
	w.f.Ready(3)
	ways := []struct {
		node int
		do   func(i int)
	}{{0, w.killNode}, {1, w.pauseNode}, {2, w.killNode}, {1, w.emptyDisk}, {3, w.pauseNode}, {2, w.killNode}, {0, w.pauseNode}, {3, w.killNode}}
	for ; time.Since(begun) < *watchFor || !w.enough(); w.breaks++ {
		if time.Since(begun) > watchAtMost {
			w.t.Fatalf("too little happens: %s", w.summary())
		}
		w.checkReaders()
		w.f.Pause(time.Second)
		next := ways[w.breaks%len(ways)]
		next.do(next.node)
		w.f.Ready(next.node)
	}
}

// checkReaders ends the test if a reader has given up.
func (w *watchTest) checkReaders() {
	w.t.Helper()
	for _, fo := range w.readers {
		if err := fo.failure(); err != nil {
			w.t.Fatal(err)
		}
	}
}

func (w *watchTest) killNode(i int) {
	w.f.Nodes[i].Kill()
	w.f.Pause(500 * time.Millisecond)
	w.f.Start(i)
}

// pauseNode stops a node for longer than an election takes, and then continues it.
func (w *watchTest) pauseNode(i int) {
	w.f.Nodes[i].Signal(syscall.SIGSTOP)
	w.f.Pause(4 * time.Second)
	w.f.Nodes[i].Signal(syscall.SIGCONT)
}

// emptyDisk kills a node, deletes its data, and starts it as a new node.
func (w *watchTest) emptyDisk(i int) {
	p := w.f.Nodes[i]
	p.Kill()
	if err := os.RemoveAll(p.Dir); err != nil {
		w.t.Fatal(err)
	}
	w.observer.diskEmptied(p.Name)
	w.f.Start(i)
}

func (w *watchTest) hops() (n int) {
	for _, fo := range w.readers {
		n += int(fo.hops.Load())
	}
	return n
}

func (w *watchTest) enough() bool {
	leaderChanges, moves := w.observer.counts()
	c := &w.writes
	return w.hops() >= wantHops && leaderChanges >= wantLeaderChanges && moves >= wantMoves && w.breaks >= wantBreaks &&
		c.Applied.Load() >= wantWrites && c.Expiring.Load() >= wantExpiring && c.Txns.Load() >= wantTxns
}

func (w *watchTest) summary() string {
	leaderChanges, moves := w.observer.counts()
	return fmt.Sprintf("%d resumes at another node, %d leader changes, %d moves, %d nodes broken; %d writes applied, %d aborted, %d with unknown outcome; "+
		"%d with a TTL, %d transactions", w.hops(), leaderChanges, moves, w.breaks,
		w.writes.Applied.Load(), w.writes.Aborted.Load(), w.writes.Unknown.Load(), w.writes.Expiring.Load(), w.writes.Txns.Load())
}

// writeToAllPartitions makes s write a last key to each partition.
func (w *watchTest) writeToAllPartitions(s *watchcheck.Writer) {
	w.t.Helper()
	r, err := ring.New(64)
	if err != nil {
		w.t.Fatal(err)
	}
	if err := s.WriteToAllPartitions(w.t.Context(), r, fleet.Patience); err != nil {
		w.t.Fatal(err)
	}
}

// catchUp waits until no reader misses an event, and then for two more hops, which must not bring new events.
func (w *watchTest) catchUp() {
	deadline := time.Now().Add(fleet.Patience)
	for {
		err := w.checkAll()
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			w.t.Fatal(err)
		}
		w.f.Pause(200 * time.Millisecond)
	}
	for _, fo := range w.readers {
		target := fo.hops.Load() + 2
		w.f.Within(fleet.Patience, "a reader to continue", func() bool { return fo.hops.Load() >= target })
	}
}

// compare waits until the last events of the readers match the stored keys.
func (w *watchTest) compare(c *client.Client) {
	var last error
	defer func() {
		if w.t.Failed() {
			w.t.Log(last)
		}
	}()
	w.f.Within(fleet.Patience, "the events to match the stored keys", func() bool {
		var stored map[string]uint64
		if stored, last = w.stored(c); last != nil {
			return false
		}
		for _, fo := range w.readers[:2] {
			if last = watchcheck.CheckStored(fo.record(), stored); last != nil {
				return false
			}
		}
		return true
	})
}

// stored returns the versions of all watched keys.
func (w *watchTest) stored(c *client.Client) (map[string]uint64, error) {
	stored := make(map[string]uint64)
	for item, err := range c.List(w.t.Context(), client.ListOptions{Prefix: "w/", KeysOnly: true}) {
		if err != nil {
			return nil, err
		}
		stored[item.Key] = uint64(item.Version)
	}
	return stored, nil
}

// checkAll checks the events of all readers. A wrong event ends the test; missing events are returned as an error.
func (w *watchTest) checkAll() error {
	for _, fo := range w.readers {
		err := fo.check(&w.writes)
		switch {
		case errors.Is(err, watchcheck.ErrMissing):
			return err
		case err != nil:
			w.t.Fatal(err)
		}
	}
	return nil
}

// report checks all events once more, and logs what has happened.
func (w *watchTest) report() {
	w.t.Helper()
	first := w.readers[0]
	for _, fo := range w.readers {
		if err := fo.check(&w.writes); err != nil {
			w.t.Error(err)
		}
		if err := watchcheck.CheckSame(fo.prefix, first.record(), fo.record()); err != nil {
			w.t.Error(err)
		}
	}
	doneAfterAll, expired := w.writes.CountUnknownApplied(first.record())
	w.t.Logf("%s; %d events for the first reader; %d puts of unknown outcome were applied, %d of them expired",
		w.summary(), first.count, doneAfterAll, expired)
	if !w.enough() {
		w.t.Errorf("too little happened to show anything")
	}
}
