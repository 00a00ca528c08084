package badgerdb

import (
	"errors"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/storage/engine"
)

// version is an entry of a table that a test builds. An empty value is a deletion.
type version struct {
	key    int
	commit uint64
	value  string
}

func newTree(t *testing.T) *tree {
	t.Helper()
	tr, err := openTree(newOSFS(), Config{Dir: t.TempDir()}, contents{})
	must(t, err)
	t.Cleanup(tr.close)
	return tr
}

func addTable(t *testing.T, tr *tree, level int, versions ...version) *tableFile {
	t.Helper()
	b := tr.newBuilder()
	defer b.close()
	for _, v := range versions {
		key, value := []byte(modelKey(v.key)), y.ValueStruct{Meta: metaDelete}
		if v.value != "" {
			value = y.ValueStruct{Value: appendWithChecksum(nil, key, []byte(v.value))}
			b.add(appendVersioned(nil, key, v.commit), value)
		} else {
			b.addStale(appendVersioned(nil, key, v.commit), value)
		}
	}
	written, err := b.write()
	must(t, err)
	must(t, tr.install(edit{add: []*tableFile{written}, level: level}))
	return written
}

func newMerger(tr *tree, level int, tables ...*tableFile) *merger {
	return &merger{merge: merge{tables: tables, level: level}, tree: tr, outputBytes: 1 << 20, readers: tr.readers(), pacer: newPacer(),
		checkSpace: func(int64) error { return nil }}
}

// values returns the values of all keys in order.
func values(t *testing.T, tr *tree) string {
	t.Helper()
	v := tr.openView()
	defer v.Close()
	var all []string
	must(t, v.Scan(nil, nil, false, func(_, value []byte) (bool, error) {
		all = append(all, string(value))
		return true, nil
	}))
	return strings.Join(all, " ")
}

func entries(t *testing.T, tr *tree) (n int) {
	t.Helper()
	var err error
	it := tr.current.iterator(false, &err)
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		n++
	}
	must(t, err)
	return n
}

// A deletion goes when the last version that it hides goes, and not before.
func TestDeletionStaysWhileNeeded(t *testing.T) {
	tr := newTree(t)
	addTable(t, tr, 6, version{1, 1, "a"}, version{2, 1, "b"})
	upper := addTable(t, tr, 4, version{1, 2, ""}, version{3, 2, ""})
	must(t, newMerger(tr, 5, upper).run())
	if got, n := values(t, tr), entries(t, tr); got != "b" || n != 3 {
		t.Errorf("above the deleted value: %q in %d entries, want b in 3", got, n)
	}
	must(t, newMerger(tr, 6, tr.current.tables[5]...).run())
	if got, n := values(t, tr), entries(t, tr); got != "b" || n != 1 {
		t.Errorf("on the last level: %q in %d entries, want b in 1", got, n)
	}
}

// A merge trusts the Bloom filters of deeper tables, so it keeps a few deletions that hide nothing. A later rewrite can drop them.
func TestDeletionsThatAFilterKeepsGoLater(t *testing.T) {
	const keys = 2000
	for name, later := range map[string]merge{"sweep": {level: 5, sweep: true}, "merge into the last level": {level: 6}} {
		t.Run(name, func(t *testing.T) {
			var stored, needless []version
			for i := range keys {
				stored = append(stored, version{2 * i, 1, "a"})
				needless = append(needless, version{2*i + 1, 2, ""})
			}
			tr := newTree(t)
			addTable(t, tr, 6, stored...)
			must(t, newMerger(tr, 5, addTable(t, tr, 4, needless...)).run())
			if kept := entries(t, tr) - keys; kept == 0 || kept > keys/10 {
				t.Fatalf("the merge has kept %d of %d deletions, want about 4 %%", kept, keys)
			}
			m := newMerger(tr, later.level, tr.current.tables[5]...)
			m.sweep = later.sweep
			must(t, m.run())
			if n := entries(t, tr); n != keys {
				t.Errorf("%d entries are left, want the %d values", n, keys)
			}
		})
	}
}

// Badger can leave an old version on level 0 that is older than a deletion in another table. The key stays deleted after every step,
// whichever table is merged first.
func TestOldVersionAboveItsDeletion(t *testing.T) {
	tr := newTree(t)
	mixed := addTable(t, tr, 0, version{1, 1, "old"}, version{9, 3, "new"})
	deletion := addTable(t, tr, 0, version{1, 2, ""})
	addTable(t, tr, 6, version{5, 1, "other"})
	must(t, newMerger(tr, 6, deletion).run())
	if got := values(t, tr); got != "other new" {
		t.Fatalf("after the deletion was merged: %q", got)
	}
	m := newMerger(tr, 6, mixed)
	l, err := tr.acquire()
	must(t, err)
	first := m.nextStep(l, []byte(modelKey(1)))
	if first.end == nil {
		t.Fatal("the merge has only one step")
	}
	must(t, m.runStep(first, false))
	l.release()
	if got := values(t, tr); got != "other new" {
		t.Fatalf("after the first step: %q", got)
	}
	must(t, m.run())
	if got := values(t, tr); got != "other new" {
		t.Fatalf("at the end: %q", got)
	}
}

// A merge rewrites only the tables that get new versions.
func TestMergeLeavesOtherTables(t *testing.T) {
	tr := newTree(t)
	var below []*tableFile
	for n := 10; n < 100; n += 10 {
		below = append(below, addTable(t, tr, 6, version{n, 1, "o"}, version{n + 5, 1, "o"}))
	}
	must(t, newMerger(tr, 6, addTable(t, tr, 0, version{1, 2, "a"}, version{32, 2, "b"}, version{57, 2, "c"}, version{95, 2, "d"})).run())
	if got, want := values(t, tr), "a o o o o o b o o o o o c o o o o o o o d"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	for i, old := range below {
		_, err := os.Stat(tablePath(tr.dir, old.id))
		if replaced := i == 2 || i == 8; replaced != errors.Is(err, fs.ErrNotExist) || replaced == slices.Contains(tr.current.tables[6], old) {
			t.Errorf("table %d: want replaced %t; its file: %v", i, replaced, err)
		}
	}
}

// A table that overlaps none of the next level goes there as it is, unless it has deletions to drop.
func TestMergeMovesTable(t *testing.T) {
	tr := newTree(t)
	addTable(t, tr, 6, version{1, 1, "a"}, version{3, 1, "c"})
	for _, c := range []struct {
		versions []version
		moved    bool
	}{
		{[]version{{4, 2, "d"}, {5, 2, "e"}}, true},
		{[]version{{5, 3, "E"}, {6, 3, "f"}}, false},
		{[]version{{7, 4, "g"}, {8, 4, ""}}, false},
	} {
		upper := addTable(t, tr, 5, c.versions...)
		must(t, newMerger(tr, 6, upper).run())
		if moved := tr.current.has(upper, 6); moved != c.moved || len(tr.current.tables[5]) > 0 {
			t.Errorf("%v: moved: %t", c.versions, moved)
		}
	}
	if got := values(t, tr); got != "a c d E f g" {
		t.Errorf("got %q", got)
	}
}

// Without space for merges, commits and reads go on, and Compact says what is missing.
func TestNoSpaceForMerges(t *testing.T) {
	var free atomic.Int64
	free.Store(spareBytes)
	e, err := open(Config{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}, newOSFS(), smallPolicy(), func(string) (int64, error) { return free.Load(), nil })
	must(t, err)
	defer e.Close()
	rng, want := rand.New(rand.NewPCG(5, 6)), make(map[string]string)
	const commits = 20 // far more than maxBacklog allows
	for range commits {
		must(t, e.WriteAll(randomWrites(rng, want)))
	}
	if err := e.Compact(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("compact without space: %v", err)
	}
	if n := len(e.tables()); n != commits {
		t.Errorf("without space: %d tables", n)
	}
	free.Add(24 << 10) // for a part of level 0 at a time
	must(t, e.Compact())
	if n := usedLevels(t, e); n != 1 || e.compactor.backlog() > 0 {
		t.Errorf("with little space: %d levels, backlog %v", n, e.compactor.backlog())
	}
	v := e.View()
	defer v.Close()
	expectView(t, rng, v, want)
}

// A merge stops when the disk fills while it runs, and leaves no table behind that is not in use.
func TestDiskFillsDuringMerge(t *testing.T) {
	tr := newTree(t)
	addTable(t, tr, 6, version{1, 1, "a"}, version{3, 1, "c"})
	m := newMerger(tr, 6, addTable(t, tr, 0, version{2, 2, "b"}))
	room := 2
	m.outputBytes, m.checkSpace = 1, func(int64) error {
		if room--; room < 0 {
			return syscall.ENOSPC
		}
		return nil
	}
	err := m.run()
	files, _ := listFiles(tr.fs, tr.dir)
	if got := values(t, tr); !errors.Is(err, syscall.ENOSPC) || got != "a b c" || len(files.tables) != 2 {
		t.Errorf("%q in %d files after: %v", got, len(files.tables), err)
	}
}

// If the manifest cannot be written, the commit is not visible and the engine takes no other.
func TestFailedCommit(t *testing.T) {
	dir := t.TempDir()
	e, err := Open(Config{Dir: dir})
	must(t, err)
	write := func(value string) error {
		return e.WriteAll([]engine.Write{{Key: []byte(modelKey(1)), Value: []byte(value)}})
	}
	must(t, write("first"))
	obstacle := dir + "/" + manifestName + ".tmp"
	must(t, os.MkdirAll(obstacle+"/not empty", 0o700))
	failed := write("second")
	must(t, os.RemoveAll(obstacle))
	for what, err := range map[string]error{"the commit": failed, "the next one": write("third"), "sync": e.Sync(), "compact": e.Compact()} {
		if !errors.Is(err, engine.ErrFailed) {
			t.Errorf("%s: %v", what, err)
		}
	}
	before := values(t, e.tree)
	must(t, e.Close())
	e, err = Open(Config{Dir: dir})
	must(t, err)
	defer e.Close()
	must(t, write("fourth"))
	if after := values(t, e.tree); before != "first" || after != "fourth" {
		t.Errorf("%q after the failure, %q after the next commit", before, after)
	}
}

// The merge of a sparse table ends early, and leaves the rest of the table on its level. So Salvage and level 0 wait only for a few steps.
func TestPartialMergeLeavesTheRest(t *testing.T) {
	const tables = 2*partialTables + 1
	tr := newTree(t)
	var sparse []version
	for n := range tables {
		addTable(t, tr, 6, version{2 * n, 1, "old"}, version{2*n + 1, 1, "o"})
		sparse = append(sparse, version{2 * n, 2, []string{"new", ""}[n%2]})
	}
	addTable(t, tr, 5, sparse...)
	want, p := values(t, tr), new(policy)
	for _, left := range []int{tables - partialTables, 1, 0} {
		m := newMerger(tr, 6)
		m.merge = p.mergeLevel(tr.current, 5)
		must(t, m.run())
		keys := 0
		for _, rest := range tr.current.tables[5] {
			keys += rest.keys
		}
		if got := values(t, tr); got != want || keys != left {
			t.Fatalf("level 5 has %d keys, want %d\ngot  %s\nwant %s", keys, left, got, want)
		}
	}
}
