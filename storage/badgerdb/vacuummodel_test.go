package badgerdb

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dgraph-io/ristretto/v2/z"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/seed"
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
