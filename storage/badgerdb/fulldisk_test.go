package badgerdb

import (
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/jobs"
)

// With the default --min-free-bytes a node takes deletes until 128 MiB are free, and nothing after that. So the engine must be able to free
// their space with 128 MiB, whatever its size. The test only claims the size: it raises the sum from which the policy takes it.
func TestDeletesFreeSpaceOnAFullDiskAtAnySize(t *testing.T) {
	for _, gib := range []int64{1, 64, 128, 1024} {
		t.Run(fmt.Sprint(gib, " GiB"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				used := func() (sum int64) {
					files, _ := os.ReadDir(dir)
					for _, f := range files {
						if info, err := f.Info(); err == nil {
							sum += info.Size()
						}
					}
					return sum
				}
				var disk atomic.Int64
				disk.Store(1 << 40)
				e, err := open(quiet(dir), newOSFS(), defaultPolicy(), func(string) (int64, error) { return disk.Load() - used(), nil })
				must(t, err)
				defer func() { must(t, e.Close()) }()
				var puts, deletes []engine.Write
				for n := range 500 {
					key := fmt.Appendf(nil, "key-%04d", n)
					puts, deletes = append(puts, engine.Write{Key: key, Value: make([]byte, 30_000)}), append(deletes, engine.Write{Key: key, Deleted: true})
				}
				must(t, e.WriteAll(puts))
				must(t, e.Compact())
				synctest.Wait()
				e.tree.current.plainBytes[lastLevel] += gib << 30

				before := e.DiskBytes()
				disk.Store(used() + 140<<20) // fullness 2: "taking reads and deletes only"
				e.SetLowOnSpace(true)
				must(t, e.WriteAll(deletes))
				time.Sleep(time.Hour)
				if after := e.DiskBytes(); after > before/2 {
					t.Errorf("an hour after all keys were deleted, with 140 MiB free, the tables have %d of %d bytes", after, before)
				}
			})
		})
	}
}

// watch opens the engine again with a board for its jobs. The returned function waits two minutes, and compares the jobs that keep failing.
func (g *garbageTest) watch(files fileSystem) (wantFailing func(when, want string)) {
	must(g.t, g.Close())
	c := quiet(g.dir)
	c.Jobs, c.CheckBytes = jobs.NewBoard(slog.New(slog.DiscardHandler)), 1
	var err error
	g.Engine, err = open(c, files, g.policy, func(string) (int64, error) { return 1 << 40, nil })
	must(g.t, err)
	return func(when, want string) {
		g.t.Helper()
		g.pass(2 * time.Minute)
		var got string
		for _, f := range c.Jobs.Failing() {
			got += fmt.Sprintf("[%s: %s]", f.Job, f.Cause)
		}
		if got != want {
			g.t.Errorf("%s: %q keep failing, want %q", when, got, want)
		}
	}
}

// With the lowest --min-free-bytes a node takes deletes until 64 MiB are free. No merge fits then, and sweeps must not wait for one.
func TestSweepsRunWhileMergesLackSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGarbageTest(t)
		wantFailing := g.watch(newOSFS())
		before, half := g.DiskBytes(), func(n int) bool { return n%2 == 0 }
		g.setFree(0)
		wantFailing("with nothing to do", "")
		for n := range 2 * g.policy.levelZeroTables {
			g.write(func(k int) bool { return half(k) && k/2%(2*g.policy.levelZeroTables) == n }, -1)
		}
		wantFailing("without space", "[merge: no_space][sweep: no_space]")
		g.setFree(64 << 20)
		wantFailing("with space for sweeps", "[merge: no_space]")
		if after := g.DiskBytes(); after > before*2/3 {
			t.Errorf("%d of %d bytes are left of half the keys", after, before)
		}
		g.setFree(1 << 40)
		wantFailing("with space", "")
		g.expect(g.View(), half, -1)
	})
}

// deniedFS opens no table while denied is set.
type deniedFS struct {
	fileSystem
	denied atomic.Bool
}

func (d *deniedFS) OpenReader(path string, direct bool) (reader, error) {
	if d.denied.Load() {
		return nil, fs.ErrPermission
	}
	return d.fileSystem.OpenReader(path, direct)
}

// A sweep that cannot read its samples does not conclude that there is no garbage.
func TestSweepReportsFailedSamples(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, files := newGarbageTest(t), &deniedFS{fileSystem: newOSFS()}
		must(t, g.Compact())
		wantFailing := g.watch(files)
		files.denied.Store(true)
		before := g.DiskBytes()
		g.write(func(n int) bool { return n < g.keys/4 }, -1)
		wantFailing("without access", "[sweep: permission]")
		files.denied.Store(false)
		if wantFailing("with access", ""); g.DiskBytes() > before*3/4*8/7 { // an eighth may be garbage
			t.Errorf("%d of %d bytes are left of three quarters of the keys", g.DiskBytes(), before)
		}
	})
}
