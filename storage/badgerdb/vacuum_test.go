package badgerdb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/ristretto/v2/z"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/tier"
	"github.com/ringkv/ringkv/storage/engine"
)

const markedKeys = 400

// anyMark matches the mark at the end of a key, and the one at the start of a value. No two values have the same mark.
var anyMark = regexp.MustCompile(`<[kv]\d+>`)

func markedKey(n int) string { return fmt.Sprintf("%s<k%d>", modelKey(n), n) }

func ignoreProgress(VacuumProgress) {}

// vacuumTest is an engine with the thresholds of smallPolicy, whose keys and values have marks.
type vacuumTest struct {
	*Engine
	t   *testing.T
	dir string
	fs  fileSystem
	rng *rand.Rand

	want    map[string]string
	values  int             // that were ever written
	allowed map[string]bool // the marks that were live at the last call of begin, or were written since
}

func newVacuumTest(t *testing.T) *vacuumTest {
	t.Helper()
	v := &vacuumTest{
		t: t, dir: t.TempDir(), fs: &countingFS{fileSystem: newOSFS()}, rng: seed.Rand(t),
		want: make(map[string]string), allowed: make(map[string]bool),
	}
	v.open()
	t.Cleanup(func() { must(t, v.Close()) })
	return v
}

func (v *vacuumTest) open() {
	var err error
	v.Engine, err = open(quiet(v.dir), v.fs, smallPolicy(), func(string) (int64, error) { return 1 << 40, nil })
	must(v.t, err)
	for range 2 { // most of the time would go into clearing the builders' 8 MiB
		v.tree.builders.Return(z.NewAllocator(32<<10, ""))
	}
}

func (v *vacuumTest) restart() {
	must(v.t, v.Close())
	v.open()
}

// stopMerges leaves all merges to Compact and Vacuum.
func (v *vacuumTest) stopMerges() {
	v.compactor.stop()
	v.compactor.pacer = newPacer()
}

// change returns the write that puts or deletes a key, and applies it to the model.
func (v *vacuumTest) change(n int, deleted bool) engine.Write {
	key := markedKey(n)
	v.allowed[anyMark.FindString(key)] = true
	if deleted {
		delete(v.want, key)
		return engine.Write{Key: []byte(key), Deleted: true}
	}
	v.values++
	mark := fmt.Sprintf("<v%d>", v.values)
	v.allowed[mark] = true
	v.want[key] = mark + strings.Repeat("v", 20+v.rng.IntN(200))
	return engine.Write{Key: []byte(key), Value: []byte(v.want[key])}
}

// randomChanges returns puts and deletions of keys that are near each other, or anywhere.
func (v *vacuumTest) randomChanges(most int) (writes []engine.Write) {
	span := []int{20, 100, markedKeys}[v.rng.IntN(3)]
	first := v.rng.IntN(markedKeys - span + 1)
	deletions := []int{0, 2, 8}[v.rng.IntN(3)]
	for _, n := range v.rng.Perm(span)[:1+v.rng.IntN(min(span, most))] {
		writes = append(writes, v.change(first+n, v.rng.IntN(10) < deletions))
	}
	return writes
}

// changeEvery puts or deletes every nth key, in one commit.
func (v *vacuumTest) changeEvery(nth int, deleted bool) {
	var writes []engine.Write
	for n := 0; n < markedKeys; n += nth {
		writes = append(writes, v.change(n, deleted))
	}
	must(v.t, v.WriteAll(writes))
}

// fill puts all keys into the last level, and then deletes every third one. Merges do not run by themselves afterwards.
func (v *vacuumTest) fill() {
	v.stopMerges()
	v.changeEvery(1, false)
	must(v.t, v.Compact())
	v.changeEvery(3, true)
	v.begin()
}

// fillWithHiddenVersions is fill, but a view has made a merge keep the deleted values and their tombstones on the last level.
func (v *vacuumTest) fillWithHiddenVersions() {
	v.stopMerges()
	v.changeEvery(1, false)
	old := v.View()
	defer old.Close()
	v.changeEvery(3, true)
	must(v.t, v.Compact())
	v.begin()
}

// begin declares that the next Vacuum must erase all marks that are not live now.
func (v *vacuumTest) begin() {
	clear(v.allowed)
	for key, value := range v.want {
		v.allowed[anyMark.FindString(key)] = true
		v.allowed[anyMark.FindString(value)] = true
	}
}

// leftOver returns the marks that should be erased, with their files. It searches the bytes of all files, and the entries of all tables.
func (v *vacuumTest) leftOver() (left []string) {
	v.compactor.merging.Lock()
	defer v.compactor.merging.Unlock()
	names, err := v.fs.List(v.dir)
	must(v.t, err)
	for _, name := range names {
		contents, err := v.fs.ReadFile(filepath.Join(v.dir, name))
		must(v.t, err)
		for _, mark := range anyMark.FindAll(readable(v.t, name, contents), -1) {
			if !v.allowed[string(mark)] {
				left = append(left, fmt.Sprintf("%s in %s", mark, name))
			}
		}
	}
	return left
}

// readable returns what can be read from a file: its bytes, and for a table also its whole keys and values after decompression. The bytes
// of compressed blocks are left out, because a literal that is cut short can look like another mark.
func readable(t *testing.T, name string, contents []byte) []byte {
	t.Helper()
	if filepath.Ext(name) != tableSuffix {
		return contents
	}
	table := privateTable(name, contents)
	err := table.load()
	must(t, err)
	all := slices.Clone(contents)
	if table.compressed {
		all = all[table.index.at:]
	}
	c := newCursor([]*tableFile{table}, false, &err)
	defer c.release()
	for c.Rewind(); c.Valid(); c.Next() {
		all = append(append(all, c.key...), c.value.Value...)
	}
	must(t, err)
	return all
}

// expectErased checks the files, and all keys.
func (v *vacuumTest) expectErased() {
	v.t.Helper()
	if left := v.leftOver(); len(left) > 0 {
		v.t.Fatalf("%d marks are left, such as %q", len(left), left[:min(len(left), 5)])
	}
	view := v.View()
	defer view.Close()
	v.expectKeys(view, v.want)
}

func (v *vacuumTest) expectKeys(view engine.View, want map[string]string) {
	v.t.Helper()
	got := make(map[string]string)
	must(v.t, view.Scan(nil, nil, false, func(key, value []byte) (bool, error) {
		got[string(key)] = string(value)
		return true, nil
	}))
	if !maps.Equal(got, want) {
		v.t.Fatalf("%d keys, want %d, or other values", len(got), len(want))
	}
}

func (v *vacuumTest) vacuumAndCheck() {
	v.t.Helper()
	if len(v.leftOver()) == 0 {
		v.t.Fatal("there is nothing to erase")
	}
	must(v.t, v.Vacuum(v.t.Context(), ignoreProgress))
	v.expectErased()
}

// cancelVacuum runs a Vacuum that is canceled when its merges look at the free space for the nth time: before a merge, or within one.
func (v *vacuumTest) cancelVacuum(nth int64) error {
	ctx, cancel := context.WithCancelCause(v.t.Context())
	defer cancel(nil)
	var calls atomic.Int64
	v.onSpaceCheck(func() {
		if calls.Add(1) == nth {
			cancel(errInjected)
		}
	})
	return v.Vacuum(ctx, ignoreProgress)
}

// onSpaceCheck has fn called before each merge, and before each table that a merge writes.
func (v *vacuumTest) onSpaceCheck(fn func()) {
	v.compactor.merging.Lock()
	defer v.compactor.merging.Unlock()
	v.compactor.free = func(string) (int64, error) {
		fn()
		return 1 << 40, nil
	}
}

// vacuumBesideWriter runs a Vacuum, while another goroutine commits about once for each of its steps.
func (v *vacuumTest) vacuumBesideWriter() {
	var (
		writer   sync.WaitGroup
		writeErr error
	)
	stepped := make(chan struct{}, 1)
	writer.Go(func() {
		for range stepped {
			writeErr = errors.Join(writeErr, v.WriteAll(v.randomChanges(8)))
		}
	})
	err := v.Vacuum(v.t.Context(), func(VacuumProgress) { routine.Signal(stepped) })
	close(stepped)
	writer.Wait()
	must(v.t, errors.Join(err, writeErr))
}

// TestVacuumErases writes at random, with old views, restarts and canceled vacuums. Those leave hidden versions and duplicates on all
// levels. Badger must find the same contents afterwards.
func TestVacuumErases(t *testing.T) {
	tier.Long(t)
	v := newVacuumTest(t)
	v.changeEvery(1, false)
	mostLevels, compressed := 0, false
	for round := range tier.Pick(3, 6) {
		if round > 0 {
			must(t, v.upgradeAndCompress())
		}
		v.compactor.merging.Lock()
		v.compactor.policy.baseLevelBytes = []int64{8 << 10, 1 << 10, 1}[round%3] // the base level is 4, 3 or 1
		v.compactor.merging.Unlock()
		old := v.View()
		for range tier.Pick(8, 12) {
			must(t, v.WriteAll(v.randomChanges(60)))
			mostLevels = max(mostLevels, usedLevels(t, v.Engine))
			switch v.rng.IntN(10) {
			case 0:
				old.Close()
				old = v.View()
			case 1:
				old.Close()
				if err := v.cancelVacuum(1 + v.rng.Int64N(20)); !errors.Is(err, errInjected) {
					must(t, err)
				}
				old = v.View()
			}
		}
		old.Close()
		v.begin()
		v.vacuumBesideWriter()
		v.expectErased()
		compressed = compressed || slices.ContainsFunc(v.tables(), func(t *tableFile) bool { return t.compressed })
		v.restart()
	}
	must(t, v.Close())
	expectInBadger(t, v.dir, v.want)
	if mostLevels < 4 || !compressed {
		t.Errorf("at most %d levels had tables; some were compressed: %t", mostLevels, compressed)
	}
}

// Badger does not count the tombstones and hidden versions in the tables that it writes from its logs. A merge moves such a table unread.
func TestVacuumReadsTablesOfOlderBuilds(t *testing.T) {
	v := newVacuumTest(t)
	must(t, v.Close())
	old, err := OpenOld(v.dir)
	must(t, err)
	must(t, old.WriteAll([]engine.Write{v.change(1, false), v.change(2, false), v.change(3, false)}))
	must(t, old.WriteAll([]engine.Write{v.change(1, false), v.change(2, true)}))
	must(t, old.Close())
	v.open()
	v.stopMerges()
	tables := v.tables()
	must(t, v.tree.install(edit{remove: tables, add: tables, level: lastLevel - 2}))
	v.begin()
	v.vacuumAndCheck()
}

// A crash after an older build's large batch was committed leaves its file, and Open does not look at that.
func TestVacuumRemovesLeftOverFiles(t *testing.T) {
	for _, name := range []string{largeName, largeName + temporarySuffix, lostName + temporarySuffix, manifestName + temporarySuffix} {
		t.Run(name, func(t *testing.T) {
			v := newVacuumTest(t)
			must(t, v.WriteAll([]engine.Write{v.change(1, false)}))
			must(t, os.WriteFile(filepath.Join(v.dir, name), []byte(markedKey(2)), 0o600))
			v.vacuumAndCheck()
		})
	}
}

// A crash within a merge can leave a tombstone on a deeper level than the value that it hides.
func TestVacuumErasesAValueAboveItsTombstone(t *testing.T) {
	v := newVacuumTest(t)
	v.stopMerges()
	for i, level := range []int{lastLevel - 1, lastLevel} {
		must(t, v.WriteAll([]engine.Write{v.change(1, level == lastLevel), v.change(2+i, false)}))
		newest := v.tables()[:1]
		must(t, v.tree.install(edit{remove: newest, add: newest, level: level}))
	}
	v.begin()
	v.vacuumAndCheck()
}

// Salvage copies a table with its hidden versions. It may do so after Vacuum has reached the last level.
func TestVacuumBesideSalvage(t *testing.T) {
	v := newVacuumTest(t)
	v.fillWithHiddenVersions()
	tables := v.tables()
	first, last := tables[0], tables[len(tables)-2]
	must(t, v.Vacuum(t.Context(), func(VacuumProgress) {
		if first.retired.Load() && !last.retired.Load() { // Vacuum holds the lock that Salvage takes between two steps
			last.markDamaged()
			must(t, v.tree.salvageMarked(nil))
		}
	}))
	v.expectErased()
}

// waitingVacuum is a Vacuum in another goroutine. It must run in virtual time.
type waitingVacuum struct {
	last   atomic.Pointer[VacuumProgress]
	result chan error
	cancel context.CancelCauseFunc
}

// startVacuum returns after a minute, in which the Vacuum must have reported that it waits.
func (v *vacuumTest) startVacuum(want VacuumProgress) *waitingVacuum {
	v.t.Helper()
	ctx, cancel := context.WithCancelCause(v.t.Context())
	w := &waitingVacuum{result: make(chan error, 1), cancel: cancel}
	go func() { w.result <- v.Vacuum(ctx, func(p VacuumProgress) { w.last.Store(&p) }) }()
	select {
	case err := <-w.result:
		v.t.Fatalf("Vacuum returns %v, want it to report %+v", err, want)
	case <-time.After(time.Minute):
	}
	if got := *w.last.Load(); got != want {
		v.t.Errorf("Vacuum reports %+v, want %+v", got, want)
	}
	return w
}

// wait returns the result. It cancels a Vacuum that does not end.
func (w *waitingVacuum) wait() error {
	timer := time.AfterFunc(time.Minute, func() { w.cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	return <-w.result
}

func TestVacuumWaitsForOlderViews(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVacuumTest(t)
		v.fill()
		first, before := v.view(), maps.Clone(v.want)
		old := first.Background()
		first.Close()
		v.changeEvery(2, true)
		v.begin()
		current := v.View() // it sees nothing that is to be erased
		defer current.Close()

		w := v.startVacuum(VacuumProgress{WaitsForViews: true})
		w.cancel(errInjected)
		if err := w.wait(); !errors.Is(err, errInjected) {
			t.Errorf("the canceled Vacuum returns %v", err)
		}
		w = v.startVacuum(VacuumProgress{WaitsForViews: true})
		v.expectKeys(old, before)
		old.Close()
		must(t, w.wait())
		v.expectErased()
	})
}

// A scan of a current view holds tables, which have the deleted values too.
func TestVacuumWaitsForScans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVacuumTest(t)
		v.fill()
		var w *waitingVacuum
		v.duringScan(func() { w = v.startVacuum(VacuumProgress{Percent: 100, WaitsForFiles: true}) })
		must(t, w.wait())
		v.expectErased()
	})
}

func (v *vacuumTest) duringScan(fn func()) {
	view := v.View()
	defer view.Close()
	must(v.t, view.Scan(nil, nil, true, func(_, _ []byte) (bool, error) {
		fn()
		return false, nil
	}))
}

// A failed engine keeps the tables that it could not install, so there may be no end to the wait for files.
func TestVacuumEndsWhenTheEngineFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVacuumTest(t)
		v.fill()
		v.duringScan(func() {
			w := v.startVacuum(VacuumProgress{Percent: 100, WaitsForFiles: true})
			_ = v.tree.fail(errInjected)
			if err := w.wait(); !errors.Is(err, engine.ErrFailed) {
				t.Errorf("Vacuum returns %v", err)
			}
		})
	})
}

// stickyFS can refuse to remove tables.
type stickyFS struct {
	fileSystem
	refuses atomic.Bool
}

func (fs *stickyFS) Remove(path string) error {
	if fs.refuses.Load() && filepath.Ext(path) == tableSuffix {
		return errInjected
	}
	return fs.fileSystem.Remove(path)
}

func TestVacuumRepeatsFailedRemovals(t *testing.T) {
	for name, leave := range map[string]func(*vacuumTest){
		"replaced tables": func(v *vacuumTest) { must(v.t, v.Compact()) },
		"tables of a merge that ran out of space": func(v *vacuumTest) {
			id := v.tree.lastID.Load()
			v.compactor.free = func(string) (int64, error) {
				if v.tree.lastID.Load() > id {
					return 0, nil
				}
				return 1 << 40, nil
			}
			if err := v.Vacuum(v.t.Context(), ignoreProgress); !errors.Is(err, syscall.ENOSPC) {
				v.t.Errorf("Vacuum returns %v on a full disk", err)
			}
			v.setFree(1 << 40)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := newVacuumTest(t)
				fs := &stickyFS{fileSystem: v.fs}
				v.fs = fs
				v.restart()
				v.fill()
				fs.refuses.Store(true)
				leave(v)
				v.changeEvery(2, true)
				v.begin()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if err := v.Vacuum(ctx, ignoreProgress); !errors.Is(err, errInjected) {
					t.Fatalf("Vacuum returns %v while tables cannot be removed", err)
				}
				fs.refuses.Store(false)
				must(t, v.Vacuum(ctx, ignoreProgress))
				v.expectErased()
			})
		})
	}
}

// A Vacuum that is canceled stops within its merge, and leaves no file that the manifest does not list.
func TestVacuumIsCanceledAndRepeated(t *testing.T) {
	v := newVacuumTest(t)
	v.fill()
	for _, nth := range []int64{1, 2, 3, 6, 10} {
		id := v.tree.lastID.Load()
		if err := v.cancelVacuum(nth); !errors.Is(err, errInjected) {
			t.Fatalf("canceled at check %d: %v", nth, err)
		}
		if written := int64(v.tree.lastID.Load() - id); written > nth+stepTables {
			t.Errorf("canceled at check %d, it has written %d tables", nth, written)
		}
		files, err := listFiles(v.fs, v.dir)
		must(t, err)
		if len(files.tables) != len(v.tables()) {
			t.Errorf("canceled at check %d, it leaves %d files for %d tables", nth, len(files.tables), len(v.tables()))
		}
	}
	must(t, v.Compact()) // the cancellation does not outlast its call
	v.changeEvery(2, true)
	v.begin()
	v.vacuumAndCheck()
	id := v.tree.lastID.Load()
	v.restart()
	must(t, v.Vacuum(t.Context(), ignoreProgress))
	if now := v.tree.lastID.Load(); now > id {
		t.Errorf("with nothing to erase it has written %d tables", now-id)
	}
}

func TestVacuumFailsIfKeysAreLost(t *testing.T) {
	for name, lost := range map[string]engine.KeyRange{"with deleted keys": keyRange(0, 10), "without": keyRange(1, 2)} {
		t.Run(name, func(t *testing.T) {
			v := newVacuumTest(t)
			v.fill()
			record := sync.OnceFunc(func() { must(t, v.RecordLost(lost)) })
			if err := v.Vacuum(t.Context(), func(VacuumProgress) { record() }); !errors.Is(err, engine.ErrCorrupt) {
				t.Fatalf("Vacuum returns %v after a loss meanwhile", err)
			}
			if err := v.Vacuum(t.Context(), func(VacuumProgress) { t.Error("Vacuum begins") }); !errors.Is(err, engine.ErrCorrupt) {
				t.Fatalf("Vacuum returns %v after an earlier loss", err)
			}
			if _, err := os.Stat(filepath.Join(v.dir, lostName)); err != nil {
				t.Error(err)
			}
			must(t, v.ForgetLost(lost))
			must(t, v.Vacuum(t.Context(), ignoreProgress))
			v.expectErased()
		})
	}
}

// slowFS takes a millisecond for each read of a table, and counts those.
type slowFS struct {
	fileSystem
	reads *atomic.Int64
}

type slowReader struct {
	reader
	reads *atomic.Int64
}

func (fs slowFS) OpenReader(path string, direct bool) (reader, error) {
	r, err := fs.fileSystem.OpenReader(path, direct)
	return slowReader{r, fs.reads}, err
}

func (r slowReader) ReadAt(b []byte, at int64) (int, error) {
	r.reads.Add(1)
	<-time.After(time.Millisecond)
	return r.reader.ReadAt(b, at)
}

// In virtual time only reads and rests take time.
func TestVacuumRests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		v := newVacuumTest(t)
		v.fs = slowFS{v.fs, &reads}
		v.restart()
		v.stopMerges()
		v.compactor.policy = defaultPolicy()
		write := func() {
			var writes []engine.Write
			for n := range 200 {
				writes = append(writes, engine.Write{Key: []byte(modelKey(n)), Value: make([]byte, 10<<10)})
			}
			must(t, v.WriteAll(writes))
		}
		rests := func(run func() error) time.Duration {
			reads.Store(0)
			began := time.Now()
			must(t, run())
			return time.Since(began) - time.Duration(reads.Load())*time.Millisecond
		}
		vacuum := func() error { return v.Vacuum(t.Context(), ignoreProgress) }
		write()
		if got := rests(v.Compact); got != 0 {
			t.Errorf("Compact rests for %v", got)
		}
		write()
		if rests(vacuum) == 0 {
			t.Error("Vacuum does not rest while it merges")
		}
		v.restart()
		v.stopMerges()
		if rests(vacuum) == 0 {
			t.Error("Vacuum does not rest while it examines tables")
		}
	})
}

// Every table has a deleted key, so Vacuum replaces all of them. Its progress only grows.
func TestVacuumNeedsNoSecondCopy(t *testing.T) {
	v := newVacuumTest(t)
	v.fill()
	onDisk := func() (sum int64) {
		files, err := os.ReadDir(v.dir)
		must(t, err)
		for _, f := range files {
			info, err := f.Info()
			must(t, err)
			if filepath.Ext(f.Name()) == tableSuffix {
				sum += info.Size()
			}
		}
		return sum
	}
	before, most, id := onDisk(), int64(0), v.tree.lastID.Load()
	v.onSpaceCheck(func() { most = max(most, onDisk()) })
	var percents []int
	must(t, v.Vacuum(t.Context(), func(p VacuumProgress) { percents = append(percents, p.Percent) }))
	v.expectErased()
	if slices.ContainsFunc(v.tables(), func(t *tableFile) bool { return t.id <= id }) {
		t.Error("a table was not replaced")
	}
	if limit := 2 * stepTables * smallPolicy().tableBytes; most-before > limit || before < 4*limit { // such small tables have much overhead
		t.Errorf("%d bytes of tables took %d more, want at most %d", before, most-before, limit)
	}
	if !slices.IsSorted(percents) || percents[0] != 0 || percents[len(percents)-1] != 100 {
		t.Errorf("progress: %v", percents)
	}
}

// A writer adds keys as fast as throttle lets it: one byte for debtPerByte times the backlog that merges handle. Vacuum must end all the
// same. It would not if the base level grew without a limit, because each step would pass a smaller share of the keys than the one before.
func TestVacuumBesideAHeavyWriter(t *testing.T) {
	tier.Long(t)
	v := newVacuumTest(t)
	v.fill()
	p := &v.compactor.policy
	p.baseLevelBytes = 2 * p.levelZeroBytes // as by default
	before := v.DiskBytes()
	commitBytes := p.levelZeroBytes / int64(p.levelZeroTables)
	var merged, written int64
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	v.onSpaceCheck(func() {
		merged += p.tableBytes
		debt := int64(debtPerByte * v.compactor.backlog() * float64(commitBytes))
		if merged < debt {
			return
		}
		merged -= debt
		must(t, v.commit(v.newKeys(commitBytes)))
		written += commitBytes
		if written > 10*before {
			cancel()
		}
	})
	err := v.Vacuum(ctx, ignoreProgress)
	t.Logf("the writer has added %d bytes to %d", written, before)
	must(t, err)
	v.expectErased()
}

// newKeys returns puts of about size bytes, for new keys among all others.
func (v *vacuumTest) newKeys(size int64) (writes []engine.Write) {
	const keys, overheadBytes = 16, 50
	for range keys {
		v.values++
		key := fmt.Sprintf("%s/%d", modelKey(v.rng.IntN(markedKeys)), v.values)
		v.want[key] = strings.Repeat("w", int(size)/keys-overheadBytes)
		writes = append(writes, engine.Write{Key: []byte(key), Value: []byte(v.want[key])})
	}
	return writes
}
