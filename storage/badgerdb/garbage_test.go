package badgerdb

import (
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/storage/engine"
)

var sweptMiB = flag.Int("swept-mib", 0, "size of the data in TestSweepAtFullSize")

// sweep runs sweeps of a quiet engine until one finds nothing.
func (e *Engine) sweep() error {
	c := e.compactor
	c.merging.Lock()
	defer c.merging.Unlock()
	defer c.pacer.idle()
	defer c.pacer.hurry()()
	for s := (&sweeper{tree: e.tree, policy: &c.policy}); ; {
		l, err := e.tree.acquire()
		if err != nil {
			return err
		}
		s.begin(l)
		if l.release(); len(s.left) == 0 {
			return nil
		}
		for len(s.left) > 0 {
			if _, err := c.mergeOnce(s.next); err != nil {
				return err
			}
		}
	}
}

// garbageTest is an engine with keys that were written in random order.
type garbageTest struct {
	*Engine
	t                *testing.T
	dir              string
	policy           policy
	keys, valueBytes int
}

func garbagePolicy() policy {
	return policy{tableBytes: 64 << 10, levelZeroTables: 4, levelZeroBytes: 256 << 10, baseLevelBytes: 256 << 10, sweepEvery: defaultPolicy().sweepEvery}
}

// newGarbageTest returns 1 MB in the tables of several levels. It must run in virtual time.
func newGarbageTest(t *testing.T) *garbageTest {
	t.Helper()
	g := &garbageTest{t: t, dir: t.TempDir(), policy: garbagePolicy(), keys: 2000, valueBytes: 500}
	g.open(newOSFS()) // a disk in memory is not safe for the merges that run beside the test
	g.write(func(int) bool { return true }, g.valueBytes)
	g.pass(time.Minute)
	return g
}

func (g *garbageTest) open(fs fileSystem) {
	var err error
	g.Engine, err = open(quiet(g.dir), fs, g.policy, func(string) (int64, error) { return 1 << 40, nil })
	must(g.t, err)
	g.t.Cleanup(func() { must(g.t, g.Close()) })
}

// pass lets virtual time pass.
func (g *garbageTest) pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func garbageKey(n int) []byte { return fmt.Appendf(nil, "key-%08d", n) }

// write gives the chosen keys values of a length, or deletes them if that is negative.
func (g *garbageTest) write(chosen func(n int) bool, length int) {
	var writes []engine.Write
	value := make([]byte, max(length, 0))
	for i, size := 0, 0; i < g.keys; i++ {
		if n := int(int64(i) * 7919 % int64(g.keys)); chosen(n) {
			writes, size = append(writes, engine.Write{Key: garbageKey(n), Value: value, Deleted: length < 0}), size+len(value)+engine.WriteOverhead
		}
		if size >= int(g.policy.tableBytes) || i == g.keys-1 {
			must(g.t, g.WriteAll(writes))
			writes, size = writes[:0], 0
		}
	}
}

// expect checks that the chosen keys have values of a length, or are absent, and that the others are unchanged.
func (g *garbageTest) expect(v engine.View, chosen func(n int) bool, length int) {
	g.t.Helper()
	defer v.Close()
	for n := range g.keys {
		want := g.valueBytes
		if chosen(n) {
			want = length
		}
		if got, err := v.Get(garbageKey(n)); want < 0 && !errors.Is(err, engine.ErrNotFound) || want >= 0 && (err != nil || len(got) != want) {
			g.t.Fatalf("key %d: %d bytes, want %d: %v", n, len(got), want, err)
		}
	}
}

// Without further commits, four fifths of the garbage are gone after a minute. Then no table is written any more.
func TestGarbageIsFreedWithoutWrites(t *testing.T) {
	all := func(int) bool { return true }
	for name, c := range map[string]struct {
		chosen  func(n int) bool
		length  int
		share   float64 // of the bytes that are garbage then
		restart bool
	}{
		"all deleted":         {all, -1, 1, false},
		"deleted, restart":    {all, -1, 1, true},
		"every third deleted": {func(n int) bool { return n%3 == 0 }, -1, 0.33, false},
		"a range deleted":     {func(n int) bool { return n >= 500 && n < 800 }, -1, 0.15, false},
		"overwritten":         {all, 1, 0.9, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGarbageTest(t)
				before := g.DiskBytes()
				if g.write(c.chosen, c.length); c.restart {
					must(t, g.Close())
					g.open(g.fs)
				}
				g.pass(time.Minute)
				if freed := before - g.DiskBytes(); float64(freed) < 0.8*c.share*float64(before) {
					t.Errorf("%d of %d bytes are free", freed, before)
				}
				g.expect(g.View(), c.chosen, c.length)
				tables := g.tree.lastID.Load()
				if g.pass(time.Hour); g.tree.lastID.Load() != tables {
					t.Errorf("an idle engine wrote %d tables", g.tree.lastID.Load()-tables)
				}
			})
		})
	}
}

func TestGarbageWaitsForViews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGarbageTest(t)
		before, v := g.DiskBytes(), g.View()
		g.write(func(int) bool { return true }, -1)
		g.pass(time.Minute)
		g.expect(v, func(int) bool { return false }, 0)
		if g.pass(time.Minute); g.DiskBytes() > before/5 {
			t.Errorf("%d of %d bytes are left after the view was closed", g.DiskBytes(), before)
		}
	})
}

// A sweep may begin with levels that lack the last commit. Then the next one must not be left out.
func TestSweepRepeatsForCommitThatItMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGarbageTest(t)
		g.compactor.merging.Lock()
		defer g.compactor.merging.Unlock()
		s := &sweeper{tree: g.tree, policy: &g.policy}
		sweep := func(meanwhile func()) (found bool) {
			l, err := g.tree.acquire()
			must(t, err)
			defer l.release()
			meanwhile()
			s.begin(l)
			_, found = s.next(l, 1<<40)
			return found
		}
		first := sweep(func() { g.write(func(int) bool { return true }, -1) })
		if second := sweep(func() {}); first || !second {
			t.Errorf("the first sweep found garbage: %v, the second: %v", first, second)
		}
	})
}

// In a lost range only the deletion tells that a key is absent.
func TestSweepKeepsDeletionsInLostRanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGarbageTest(t)
		before, all := g.DiskBytes(), func(int) bool { return true }
		must(t, g.RecordLost(engine.KeyRange{Start: garbageKey(500), End: garbageKey(1000)}))
		g.write(all, -1)
		if g.pass(time.Minute); g.DiskBytes() > before/5 {
			t.Errorf("%d of %d bytes are left", g.DiskBytes(), before)
		}
		g.expect(g.View(), all, -1)
	})
}

func TestFewDeletionsRewriteNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGarbageTest(t)
		must(t, g.Compact())
		g.write(func(n int) bool { return n%50 == 0 }, -1)
		tables := g.tree.lastID.Load()
		if g.pass(time.Hour); g.tree.lastID.Load() != tables {
			t.Errorf("%d tables were written to free 2 %% of them", g.tree.lastID.Load()-tables)
		}
	})
}

// A busy engine leaves tables that are less than half garbage to its other merges, until it is quiet.
func TestBusyEngineRewritesLess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGarbageTest(t)
		must(t, g.Compact())
		before := g.DiskBytes()
		g.write(func(n int) bool { return n%4 == 0 }, -1)
		for range 6 {
			g.compactor.sweeper.written.Add(10 << 20) // as commits of other keys do
			g.pass(g.policy.sweepEvery)
		}
		busy := g.DiskBytes()
		if g.pass(time.Minute); busy < before || g.DiskBytes() > before/5*4 {
			t.Errorf("%d bytes at first, %d while busy, %d when quiet", before, busy, g.DiskBytes())
		}
	})
}

// TestSweepAtFullSize deletes all data of an engine with default settings, on the real disk and in real time. It reports when four
// fifths of the space are back. Values of 1 MiB reach the engine as chunks of 32 KiB.
func TestSweepAtFullSize(t *testing.T) {
	if *sweptMiB == 0 {
		t.Skip("needs -swept-mib")
	}
	for _, valueBytes := range []int{engine.MaxValueBytes, 100} {
		t.Run(fmt.Sprint(valueBytes), func(t *testing.T) {
			g := &garbageTest{t: t, dir: t.TempDir(), policy: defaultPolicy(), keys: *sweptMiB << 20 / valueBytes, valueBytes: valueBytes}
			g.open(newOSFS())
			g.write(func(int) bool { return true }, valueBytes)
			must(t, g.Compact())
			before := g.DiskBytes()
			g.write(func(int) bool { return true }, -1)
			start, deleted := time.Now(), g.DiskBytes()
			for poll := time.Tick(time.Second); g.DiskBytes() > before/5; <-poll {
				if time.Since(start) > 10*time.Minute {
					t.Fatalf("%d of %d MiB are left", g.DiskBytes()>>20, before>>20)
				}
			}
			t.Logf("%d keys: %d MiB, %d MiB after the deletions, %d MiB after %.0f s", g.keys, before>>20, deleted>>20, g.DiskBytes()>>20,
				time.Since(start).Seconds())
		})
	}
}

// Each rewrite makes a new list of its level, which takes 512 KiB in an engine of a terabyte.
func TestSweepKeepsNoOldListOfTables(t *testing.T) {
	const tables = 5
	tr := newTree(t)
	for n := range tables {
		addTable(t, tr, lastLevel, version{2 * n, 1, "a"}, version{2*n + 1, 1, ""})
	}
	s := &sweeper{tree: tr, policy: new(policy), share: quietShare}
	s.left = []merge{{tables: slices.Clone(tr.current.tables[lastLevel][:1]), level: lastLevel, sweep: true}}
	var lists []weak.Pointer[*tableFile]
	for n := range tables {
		lists = append(lists, weak.Make(&tr.current.tables[lastLevel][0]))
		m, ok := s.next(tr.current, 1<<20)
		if !ok {
			t.Fatalf("the sweep does not follow the garbage to table %d", n)
		}
		must(t, newMerger(tr, m.level, m.tables...).run())
	}
	runtime.GC()
	kept := slices.DeleteFunc(lists, func(p weak.Pointer[*tableFile]) bool { return p.Value() == nil })
	if len(kept) > 0 || len(s.left) == 0 {
		t.Errorf("%d tables that wait for their samples keep %d lists", len(s.left), len(kept))
	}
}

// Other reads may take a page out of the cache of indexes at any time, and reading it again may fail.
func TestSamplesEndAtAFailedRead(t *testing.T) {
	tr := &trial{t: t, disk: newDisk(nil), upgrade: true}
	tr.must(tr.open())
	defer tr.close()
	var writes []engine.Write
	for n := range 4 { // long keys, so that they are on other pages of the index than their records
		writes = append(writes, engine.Write{Key: append(garbageKey(n), make([]byte, 3000)...), Value: make([]byte, 2000)})
	}
	tr.compactor.merging.Lock()
	tr.compactor.policy.tableBytes = 1 << 20
	tr.compactor.merging.Unlock()
	tr.must(errors.Join(tr.WriteAll(writes), tr.Compact()))
	table := tr.tables()[0]
	if !table.compressed {
		t.Fatal("the table is not compressed")
	}
	s := step{levels: tr.tree.current, readers: tr.tree.readers(), inputs: []*tableFile{table}}
	for failing, reads := 0, 0; failing <= reads; failing++ { // none fails in the first round
		reads = 0
		tr.disk.before = func(op memfs.Op, name string) error {
			tr.tree.pages.drop(table.id, len(table.index.sums))
			if op == memfs.OpRead && name == filepath.Base(table.path) {
				if reads++; reads == failing {
					return syscall.ENOMEM
				}
			}
			return nil
		}
		if share, err := s.garbageShare(4); share != 0 || failing == 0 && err != nil {
			t.Errorf("read %d fails: %v of the table is garbage, %v", failing, share, err)
		}
		if reads == failing {
			reads++
		}
	}
}
