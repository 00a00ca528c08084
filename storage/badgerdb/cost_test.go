package badgerdb

import (
	"bytes"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
	"github.com/ringkv/ringkv/storage/snapshot"
	"github.com/ringkv/ringkv/storage/writeback"
)

var moveReplicas = flag.Int("replicas", 12, "of the larger node in TestMoveCostsByReplica")

// meteredFS counts the bytes that are written, and those that are read through an empty page cache. It syncs nothing.
type meteredFS struct {
	fileSystem
	read, written atomic.Int64
	cached        sync.Map // by meteredPage
}

type meteredPage struct {
	path   string
	number int64
}

type meteredFile struct {
	raftlog.File
	fs *meteredFS
}

type meteredReader struct {
	reader
	fs   *meteredFS
	path string
}

func (m *meteredFS) Create(path string) (raftlog.File, error) {
	f, err := m.fileSystem.Create(path)
	return meteredFile{f, m}, err
}

func (m *meteredFS) Open(path string) (raftlog.File, error) {
	f, err := m.fileSystem.Open(path)
	return meteredFile{f, m}, err
}

func (m *meteredFS) OpenReader(path string, direct bool) (reader, error) {
	r, err := m.fileSystem.OpenReader(path, direct)
	return meteredReader{r, m, path}, err
}

func (*meteredFS) SyncDir(string) error { return nil }
func (meteredFile) Sync() error         { return nil }

func (f meteredFile) WriteAt(b []byte, at int64) (int, error) {
	f.fs.written.Add(int64(len(b)))
	return f.File.WriteAt(b, at)
}

func (r meteredReader) ReadAt(b []byte, at int64) (int, error) {
	const pageBytes = 4096
	for n := at / pageBytes; n*pageBytes < at+int64(len(b)); n++ {
		if _, cached := r.fs.cached.Swap(meteredPage{r.path, n}, true); !cached {
			r.fs.read.Add(pageBytes)
		}
	}
	return r.reader.ReadAt(b, at)
}

// cost is what the disk has done, in KiB.
type cost struct{ read, written int64 }

// costOf returns the cost of fn, and of the merges and sweeps in the minute after it.
func (g *garbageTest) costOf(fn func()) cost {
	m, _ := g.fs.(*meteredFS)
	read, written := m.read.Load(), m.written.Load()
	m.cached.Clear()
	fn()
	g.pass(time.Minute)
	return cost{(m.read.Load() - read) >> 10, (m.written.Load() - written) >> 10}
}

// newMeteredTest returns an empty engine with tables of 64 KiB. It must run in virtual time.
func newMeteredTest(t *testing.T) *garbageTest {
	t.Helper()
	g := &garbageTest{t: t, dir: t.TempDir(), policy: garbagePolicy(), valueBytes: 2000}
	g.open(&meteredFS{fileSystem: newOSFS()})
	must(t, g.Raise(feature.LargeEngines))
	return g
}

// fillReplica puts keys into a partition. They lie between those of all others in the key index.
func (g *garbageTest) fillReplica(e engine.Engine, id ring.PartitionID, keys int) {
	v := e.View()
	p, err := storage.OpenPartition(v, id)
	v.Close()
	must(g.t, err)
	b := e.Batch()
	for n := range keys {
		put := &command.Command{Kind: command.KindPut, Key: fmt.Appendf(nil, "key-%04d-%d", n, id), Value: make([]byte, g.valueBytes)}
		_, err := p.Apply(b, uint64(n+1), 1, command.Append(nil, put))
		must(g.t, err)
	}
	must(g.t, p.Flush(b))
	must(g.t, b.Commit())
	must(g.t, e.Sync())
}

// moveCosts returns what it costs a node with so many replicas of 1 MB to send one, to drop it, and to install it.
func moveCosts(t *testing.T, replicas int) (costs [3]cost) {
	t.Helper()
	g := newMeteredTest(t)
	e, moved := writeback.New(g.Engine), ring.PartitionID(replicas/2)
	e.ScanOnly(layout.IndexEntries())
	must(t, storage.CreateIndex(e))
	for id := range ring.PartitionID(replicas) {
		g.fillReplica(e, id, 500)
	}
	g.pass(time.Hour)
	finish := func(steps interface{ Step() (bool, error) }) {
		for done := false; !done; {
			var err error
			done, err = steps.Step()
			must(t, err)
		}
		must(t, e.Sync())
	}
	var file bytes.Buffer
	costs[0] = g.costOf(func() {
		v := e.View()
		defer v.Close()
		must(t, snapshot.Write(v, moved, &file))
	})
	before := g.DiskBytes()
	costs[1] = g.costOf(func() { finish(snapshot.NewDropper(e, moved)) })
	if freed := before - g.DiskBytes(); freed < 900_000 {
		t.Errorf("%d replicas: a minute after the drop %d bytes are free", replicas, freed)
	}
	costs[2] = g.costOf(func() {
		installer, err := snapshot.NewInstaller(e, moved, &file, "file")
		must(t, err)
		finish(installer)
	})
	must(t, e.Close())
	return costs
}

// What a node reads and writes for one replica does not follow the size of the others. Only an installation costs more with each level
// that its keys pass. The spot checks of a minute read up to 1,600 KiB.
func TestMoveCostsByReplica(t *testing.T) {
	tier.Long(t)
	for _, replicas := range []int{2, *moveReplicas} {
		synctest.Test(t, func(t *testing.T) {
			costs := moveCosts(t, replicas)
			t.Logf("KiB for one of %d replicas of 1 MB: send %+v, drop %+v, install %+v", replicas, costs[0], costs[1], costs[2])
			for i, most := range []cost{{read: 3000}, {read: 6000, written: 1000}, {read: 12_000, written: 10_000}} {
				if costs[i].read > most.read || costs[i].written > most.written {
					t.Errorf("%+v exceeds %+v", costs[i], most)
				}
			}
		})
	}
}

// On a nearly full disk, deletions free their space also if they are less than an eighth of a table. Other tables stay.
func TestLowSpaceCostsByGarbage(t *testing.T) {
	tier.Long(t)
	synctest.Test(t, func(t *testing.T) {
		g := newMeteredTest(t)
		g.keys, g.valueBytes, g.policy.tableBytes = 8000, 500, 400<<10 // the last is only the size of commits here
		g.write(func(int) bool { return true }, g.valueBytes)
		must(t, g.Compact())
		g.pass(time.Hour)
		deleted := func(n int) bool { return n < g.keys/10 && n%11 == 0 || n%500 == 0 }
		before := g.DiskBytes()
		g.SetLowOnSpace(true)
		c := g.costOf(func() { g.write(deleted, -1) })
		freed, garbage := (before-g.DiskBytes())>>10, int64(g.keys/110*g.valueBytes>>10)
		if t.Logf("%+v KiB to free %d of %d", c, freed, before>>10); freed < garbage*3/4 || c.written > 16*freed {
			t.Errorf("want %d KiB free, for at most 16 times as many", garbage)
		}
		g.expect(g.View(), deleted, -1)
	})
}

// Each commit adds a table to level 0, which every read must search.
func TestLevelZeroIsMergedDuringCompact(t *testing.T) {
	var (
		e          *Engine
		compacting atomic.Bool
		commits    int
		most       float64
	)
	e, err := open(quiet(t.TempDir()), &meteredFS{fileSystem: newOSFS()}, smallPolicy(), func(string) (int64, error) {
		if compacting.Load() { // a merge begins or writes a table
			commits++
			most = max(most, e.compactor.backlog())
			return 1 << 40, e.commit([]engine.Write{{Key: garbageKey(commits)}})
		}
		return 1 << 40, nil
	})
	must(t, err)
	defer func() { must(t, e.Close()) }()
	e.compactor.stop() // its goroutine
	e.compactor.pacer = newPacer()
	g := &garbageTest{Engine: e, t: t, policy: defaultPolicy(), keys: 100}
	g.write(func(int) bool { return true }, 1000)
	l, err := e.tree.acquire()
	must(t, err)
	m := newMerger(e.tree, lastLevel-1, l.tables[0]...)
	l.release()
	m.outputBytes = smallPolicy().tableBytes
	must(t, m.run())
	compacting.Store(true)
	if must(t, e.Compact()); commits < 50 || most > 6 {
		t.Errorf("during %d commits level 0 had %.0f times the tables at which it is merged", commits, most)
	}
}
