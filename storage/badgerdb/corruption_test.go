package badgerdb_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
)

// crashed returns a directory as kill -9 of the first release leaves it: commits 1 to 40 are in two tables, 41 to 60 in the log. Commits
// up to synced are synced.
func crashed(t *testing.T, synced uint64) string {
	t.Helper()
	root := t.TempDir()
	dir := filepath.Join(root, "live")
	for n := uint64(1); n <= 40; n += 20 {
		e := mustOpenOld(t, dir)
		commitUpTo(t, e, n+19)
		mustClose(t, e)
	}
	e := mustOpenOld(t, dir)
	commitUpTo(t, e, synced)
	if err := e.Sync(); err != nil {
		t.Fatal(err)
	}
	commitUpTo(t, e, crashedCommits)
	to := filepath.Join(root, "crashed")
	if err := copyDir(dir, to); err != nil {
		t.Fatal(err)
	}
	mustClose(t, e)
	return to
}

// crashedToday returns a directory as kill -9 leaves it, with all commits synced. They are on several levels.
func crashedToday(t *testing.T) string {
	t.Helper()
	dir, to := t.TempDir(), t.TempDir()
	e := mustOpen(t, dir)
	defer mustClose(t, e)
	commitUpTo(t, e, crashedCommits-2)
	compact(t, e)
	commitUpTo(t, e, crashedCommits)
	if err := errors.Join(e.Sync(), copyDir(dir, to)); err != nil {
		t.Fatal(err)
	}
	return to
}

const crashedCommits = 60

// writer is a badgerdb.Engine or a badgerdb.OldEngine.
type writer interface {
	Commits() uint64
	WriteAll([]engine.Write) error
	Close() error
}

func mustOpenOld(t *testing.T, dir string) *badgerdb.OldEngine {
	t.Helper()
	e, err := badgerdb.OpenOld(dir)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func mustOpen(t *testing.T, dir string) *badgerdb.Engine {
	t.Helper()
	e, err := badgerdb.Open(config(dir))
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func mustClose(t *testing.T, e writer) {
	t.Helper()
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
}

func commitUpTo(t *testing.T, e writer, last uint64) {
	t.Helper()
	for n := e.Commits() + 1; n <= last; n++ {
		var writes []engine.Write
		for _, prefix := range []string{"first", "second", "third"} {
			writes = append(writes, engine.Write{Key: numbered(prefix, n), Value: numbered("value", n)})
		}
		if err := e.WriteAll(writes); err != nil {
			t.Fatal(err)
		}
	}
}

// victim is a copy of a directory for damage.
type victim struct {
	t    *testing.T
	from string
	dir  string
}

func newVictim(t *testing.T, from string) *victim {
	v := &victim{t: t, from: from, dir: filepath.Join(t.TempDir(), "victim")}
	v.restore()
	return v
}

func (v *victim) restore() {
	v.t.Helper()
	if err := copyDir(v.from, v.dir); err != nil {
		v.t.Fatal(err)
	}
}

func (v *victim) path(name string) string { return filepath.Join(v.dir, name) }

// flip inverts one bit of a file.
func (v *victim) flip(name string, at int64, bit uint) {
	v.t.Helper()
	f, err := os.OpenFile(v.path(name), os.O_RDWR, 0)
	if err != nil {
		v.t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	_, readErr := f.ReadAt(b[:], at)
	b[0] ^= 1 << bit
	_, writeErr := f.WriteAt(b[:], at)
	if err := errors.Join(readErr, writeErr); err != nil {
		v.t.Fatal(err)
	}
}

func (v *victim) spoil(kind rot.Kind, name string, at int64) {
	v.t.Helper()
	if err := kind.File(v.path(name), int(at)); err != nil {
		v.t.Fatal(err)
	}
}

// outcome opens the directory and returns "refused" or the number of intact commits. If Open refuses the directory, it must
// name a file and change nothing.
func (v *victim) outcome(name string) string {
	v.t.Helper()
	before := v.files()
	e, err := badgerdb.Open(config(v.dir))
	if err == nil {
		mustClose(v.t, e)
		return fmt.Sprint(committed(v.t, v.dir))
	}
	var ce *badgerdb.CorruptError
	if !errors.As(err, &ce) || !errors.Is(err, engine.ErrCorrupt) {
		v.t.Fatalf("%s: open failed, but not with a CorruptError: %v", name, err)
	}
	if !strings.HasPrefix(ce.Path, v.dir) {
		v.t.Fatalf("%s: the error names %q", name, ce.Path)
	}
	if after := v.files(); after != before {
		v.t.Fatalf("%s: a refused open changed the directory from\n%s\nto\n%s", name, before, after)
	}
	return "refused"
}

func (v *victim) files() string {
	v.t.Helper()
	var s strings.Builder
	ns, err := names(v.dir)
	if err != nil {
		v.t.Fatal(err)
	}
	for _, n := range ns {
		info, err := os.Stat(v.path(n))
		if err != nil {
			v.t.Fatal(err)
		}
		fmt.Fprintln(&s, n, info.Size())
	}
	return s.String()
}

// content returns a file without the hole and the zeros at its end.
func content(t *testing.T, path string) []byte {
	t.Helper()
	b, err := readContent(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func readContent(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	hole, err := f.Seek(0, seekHole)
	if errors.Is(err, syscall.ENXIO) {
		return nil, nil // the file is empty
	}
	if err != nil {
		return nil, err
	}
	b := make([]byte, hole)
	if _, err := f.ReadAt(b, 0); err != nil {
		return nil, err
	}
	return bytes.TrimRight(b, "\x00"), nil
}

// TestFlippedBits flips bits and zeroes sectors in every file of a crashed directory. Open must refuse the directory or find all synced
// commits. Unsynced commits may be lost from the damaged one on.
func TestFlippedBits(t *testing.T) {
	tier.Long(t)
	t.Run("today", func(t *testing.T) {
		flipBits(t, crashedToday(t), crashedCommits, "table refused", "manifest refused", "state refused")
	})
	t.Run("first release, all synced", func(t *testing.T) {
		flipBits(t, crashed(t, crashedCommits), crashedCommits, "table refused", "manifest refused", "log refused", "log 60", "state refused")
	})
	t.Run("first release, half synced", func(t *testing.T) {
		flipBits(t, crashed(t, 50), 50, "table refused", "manifest refused", "log refused", "log 60", "log 59", "log less", "state refused")
	})
}

func flipBits(t *testing.T, from string, synced uint64, want ...string) {
	v := newVictim(t, from)
	rng := rand.New(rand.NewPCG(1, 2))
	ns, err := names(from)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]int{}
	for _, name := range ns {
		size := int64(len(content(t, filepath.Join(from, name))))
		if size == 0 {
			continue
		}
		kind := fileKind(name)
		for at := int64(0); at < size; at += rot.SectorBytes {
			v.spoil(rot.Sector, name, at)
			seen["sector of "+kind+" "+classify(t, kind, name, at, v.outcome(name), synced)]++
			v.restore()
		}
		for _, at := range positions(rng, kind, size) {
			bit := rng.UintN(8)
			v.flip(name, at, bit)
			got := v.outcome(name)
			seen[kind+" "+classify(t, kind, name, at, got, synced)]++
			if got == "refused" {
				v.flip(name, at, bit) // flip it back
			} else {
				v.restore()
			}
		}
	}
	for _, w := range want {
		if seen[w] == 0 {
			t.Errorf("no flip gave %q; got %v", w, seen)
		}
	}
	t.Log(seen)
}

func fileKind(name string) string {
	switch {
	case strings.HasSuffix(name, ".sst"):
		return "table"
	case strings.HasSuffix(name, ".mem"):
		return "log"
	case name == "MANIFEST":
		return "manifest"
	case name == "STATE":
		return "state"
	}
	return "other"
}

// positions returns offsets to damage: all of the manifest; both ends and random positions of other files.
func positions(rng *rand.Rand, kind string, size int64) []int64 {
	if kind == "other" {
		return []int64{0, size - 1}
	}
	var at []int64
	if kind == "manifest" {
		for i := range size {
			at = append(at, i)
		}
		return at
	}
	for i := range min(6, size) {
		at = append(at, i, size-1-i)
	}
	if kind == "log" {
		at = append(at, size+200) // after the last record
	}
	for range map[string]int{"log": 20, "table": 15, "state": 4}[kind] {
		at = append(at, rng.Int64N(size))
	}
	return at
}

// classify checks that an outcome is allowed, and returns its class.
func classify(t *testing.T, kind, name string, at int64, got string, synced uint64) string {
	t.Helper()
	if got == "refused" && kind != "other" || got == "60" && (kind == "other" || kind == "log") {
		return got
	}
	n, err := strconv.ParseUint(got, 10, 64)
	if err != nil || kind != "log" || n < synced {
		t.Errorf("%s: a flip at %d gave %s", name, at, got)
	}
	if n < crashedCommits-1 {
		return "less"
	}
	return got
}

// TestMissingAndCutFiles removes and truncates each file.
func TestMissingAndCutFiles(t *testing.T) {
	tier.Long(t)
	t.Run("today", func(t *testing.T) { removeAndCut(t, crashedToday(t)) })
	t.Run("first release", func(t *testing.T) { removeAndCut(t, crashed(t, crashedCommits)) })
}

func removeAndCut(t *testing.T, from string) {
	v := newVictim(t, from)
	ns, err := names(from)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range ns {
		kind := fileKind(name)
		want := "refused"
		if kind == "other" {
			want = "60"
		}
		if err := os.Remove(v.path(name)); err != nil {
			t.Fatal(err)
		}
		if got := v.outcome(name); got != want {
			t.Errorf("without %s: %s, want %s", name, got, want)
		}
		v.restore()
		if kind == "other" {
			continue
		}
		size := int64(len(content(t, v.path(name))))
		for _, to := range []int64{1, size / 2, size - 1} {
			if err := os.Truncate(v.path(name), to); err != nil {
				t.Fatal(err)
			}
			if got := v.outcome(name); got != want {
				t.Errorf("%s cut to %d of %d: %s, want %s", name, to, size, got, want)
			}
			v.restore()
		}
	}
}

// TestOlderManifest replaces the manifest of a closed directory by an older one: Open must notice the missing commits.
func TestOlderManifest(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "live")
	var manifests [][]byte
	for n := uint64(10); n <= 30; n += 10 {
		e := mustOpen(t, dir)
		commitUpTo(t, e, n)
		mustClose(t, e)
		b, err := os.ReadFile(filepath.Join(dir, "MANIFEST"))
		if err != nil {
			t.Fatal(err)
		}
		manifests = append(manifests, b)
	}
	v := newVictim(t, dir)
	if got := v.outcome("nothing"); got != "30" {
		t.Fatalf("undamaged: %s", got)
	}
	v.restore()
	for _, old := range manifests[:2] {
		if err := os.WriteFile(v.path("MANIFEST"), old, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := v.outcome("MANIFEST"); got != "refused" {
			t.Errorf("with an older manifest: %s", got)
		}
		v.restore()
	}
}

// TestDamageWhileOpen damages a table of an open engine. Reads and Scrub must report it.
func TestDamageWhileOpen(t *testing.T) { rot.Each(t, testDamageWhileOpen) }

func testDamageWhileOpen(t *testing.T, kind rot.Kind) {
	v := newVictim(t, crashedToday(t))
	e := mustOpen(t, v.dir)
	defer e.Close()
	if err := e.Scrub(t.Context(), nil); err != nil {
		t.Fatalf("scrub before: %v", err)
	}
	table, at := find(t, v.dir, string(numbered("value", 7)))
	v.spoil(kind, table, at)
	view := e.View()
	defer view.Close()
	if _, err := view.Get(numbered("first", 7)); !errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("get: %v, want ErrCorrupt", err)
	}
	err := view.Scan(numbered("first", 0), nil, false, func(_, _ []byte) (bool, error) { return true, nil })
	if !errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("scan: %v, want ErrCorrupt", err)
	}
	var ce *badgerdb.CorruptError
	if err := e.Scrub(t.Context(), nil); !errors.As(err, &ce) || ce.Path != v.path(table) {
		t.Errorf("scrub: %v, want a CorruptError of %s", err, table)
	}
}

// find returns the table that contains a value, and its offset there.
func find(t *testing.T, dir, value string) (name string, at int64) {
	t.Helper()
	ns, err := names(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range ns {
		if !strings.HasSuffix(n, ".sst") {
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, n))
		if err != nil {
			t.Fatal(err)
		}
		if i := strings.Index(string(b), value); i >= 0 {
			return n, int64(i)
		}
	}
	t.Fatalf("no table holds %q", value)
	return "", 0
}
