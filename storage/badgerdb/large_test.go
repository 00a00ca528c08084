package badgerdb_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	largeWrites = 280 // of the longest values: four commits
	largeSet    = 250 // keys that the large write sets; it deletes the others
)

func largeKey(n int) []byte { return fmt.Appendf(nil, "key-%04d", n) }

// largeBatch returns the writes of a large batch.
func largeBatch() (writes []engine.Write) {
	value := bytes.Repeat([]byte("n"), engine.MaxValueBytes)
	for n := range largeWrites {
		w := engine.Write{Key: largeKey(n), Deleted: n >= largeSet}
		if !w.Deleted {
			w.Value = value
		}
		writes = append(writes, w)
	}
	return writes
}

// withOldKeys opens an older build's engine in which every tenth key of the large batch has an old value.
func withOldKeys(t *testing.T, dir string) *badgerdb.OldEngine {
	t.Helper()
	e := mustOpenOld(t, dir)
	var writes []engine.Write
	for n := 0; n < largeWrites; n += 10 {
		writes = append(writes, engine.Write{Key: largeKey(n), Value: []byte("old")})
	}
	if err := e.WriteAll(writes); err != nil {
		t.Fatal(err)
	}
	return e
}

// expectLarge checks that all of the large write is there, or nothing.
func expectLarge(t *testing.T, e *badgerdb.Engine, written bool) {
	t.Helper()
	v := e.View()
	defer v.Close()
	for n := range largeWrites {
		value, err := v.Get(largeKey(n))
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			t.Fatal(err)
		}
		want := ""
		switch {
		case written && n < largeSet:
			want = "n"
		case !written && n%10 == 0:
			want = "o"
		}
		if got := string(value[:min(1, len(value))]); got != want {
			t.Fatalf("key %d has a value with %q, want %q", n, got, want)
		}
	}
}

// crashInto copies the directory of an open engine, and opens the copy.
func crashInto(t *testing.T, from, to string) *badgerdb.Engine {
	t.Helper()
	if err := copyDir(from, to); err != nil {
		t.Fatal(err)
	}
	return mustOpen(t, to)
}

// TestLargeWrite: a large write of an older build is there as a whole, whatever number of its commits a crash leaves.
func TestLargeWrite(t *testing.T) {
	tier.Long(t)
	for commits := range 5 {
		root := t.TempDir()
		live := filepath.Join(root, "live")
		e := withOldKeys(t, live)
		err := e.BeginLarge(largeBatch())
		for part := range slices.Chunk(largeBatch()[:commits*largeWrites/4], largeWrites/4) {
			err = errors.Join(err, e.WriteAll(part))
		}
		if err != nil {
			t.Fatal(err)
		}
		again := crashInto(t, live, filepath.Join(root, "crashed"))
		expectLarge(t, again, true)
		if _, err := os.Stat(filepath.Join(root, "crashed", "LARGE")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("after %d commits: the file of the finished write: %v", commits, err)
		}
		mustClose(t, again)
		mustClose(t, e)
	}
}

// TestLargeWriteNotBegun: a file without the note in the state file does not count, and a note without the file is damage.
func TestLargeWriteNotBegun(t *testing.T) {
	root := t.TempDir()
	live, crashed := filepath.Join(root, "live"), filepath.Join(root, "crashed")
	e := withOldKeys(t, live)
	if err := os.WriteFile(filepath.Join(live, "LARGE"), []byte("half a file"), 0o600); err != nil {
		t.Fatal(err)
	}
	again := crashInto(t, live, crashed)
	expectLarge(t, again, false)
	mustClose(t, again)
	if err := e.BeginLarge(largeBatch()); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(copyDir(live, crashed), os.Remove(filepath.Join(crashed, "LARGE"))); err != nil {
		t.Fatal(err)
	}
	if _, err := badgerdb.Open(config(crashed)); !errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("without the file: %v", err)
	}
	mustClose(t, e)
}

// TestOpenFirstRelease opens what a killed node of the first release left: a log of 36 MB.
func TestOpenFirstRelease(t *testing.T) {
	tier.Long(t)
	root := t.TempDir()
	live := filepath.Join(root, "live")
	e := mustOpenOld(t, live)
	writeKeys(t, e, bytes.Repeat([]byte("v"), 18<<10), true)
	writeKeys(t, e, bytes.Repeat([]byte("w"), 18<<10), true)
	again := crashInto(t, live, filepath.Join(root, "killed"))
	v := again.View()
	for n := range compactKeys {
		if value, err := v.Get(fmt.Appendf(nil, "key-%04d", n)); err != nil || len(value) != 18<<10 || value[0] != 'w' {
			t.Fatalf("key %d: %d bytes, %v", n, len(value), err)
		}
	}
	v.Close()
	mustClose(t, again)
	mustClose(t, e)
}
