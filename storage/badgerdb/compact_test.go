package badgerdb_test

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
)

const compactKeys = 1000

// writeKeys sets the keys, or deletes them if value is nil: all, or all but every tenth.
func writeKeys(t *testing.T, e writer, value []byte, all bool) {
	t.Helper()
	for n := 0; n < compactKeys; {
		var writes []engine.Write
		for range 50 {
			if value != nil || all || n%10 != 0 {
				writes = append(writes, engine.Write{Key: fmt.Appendf(nil, "key-%04d", n), Value: value, Deleted: value == nil})
			}
			n++
		}
		if err := e.WriteAll(writes); err != nil {
			t.Fatal(err)
		}
	}
}

func compact(t *testing.T, e *badgerdb.Engine) {
	t.Helper()
	if err := e.Compact(); err != nil {
		t.Fatal(err)
	}
}

// TestCompact: Compact frees the space of deleted keys, also if these were on the last level. The other keys are
// still there, also after a crash.
func TestCompact(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "live")
	e := mustOpen(t, dir)
	value := bytes.Repeat([]byte("v"), 30<<10)
	writeKeys(t, e, value, true)
	compact(t, e)
	full := e.DiskBytes()
	writeKeys(t, e, nil, false)
	if got := e.DiskBytes(); got < full {
		t.Fatalf("%d bytes in tables before the compaction, %d with everything: nothing to show", got, full)
	}
	compact(t, e)
	if got := e.DiskBytes(); got > full/5 {
		t.Errorf("%d bytes in tables with a tenth of the keys, %d with all", got, full)
	}
	to := filepath.Join(t.TempDir(), "killed")
	if err := copyDir(dir, to); err != nil {
		t.Fatal(err)
	}
	mustClose(t, e)
	for _, d := range []string{dir, to} {
		e := mustOpen(t, d)
		checkTenth(t, e, value)
		if err := e.Scrub(t.Context(), nil); err != nil {
			t.Error(err)
		}
		writeKeys(t, e, nil, true)
		compact(t, e)
		mustClose(t, e)
	}
}

// TestCompactAfterView: a compaction keeps what an open view reads, and the next one frees it, also after a restart.
func TestCompactAfterView(t *testing.T) {
	dir := t.TempDir()
	e := mustOpen(t, dir)
	writeKeys(t, e, bytes.Repeat([]byte("v"), 10<<10), true)
	v := e.View()
	writeKeys(t, e, nil, true)
	compact(t, e)
	kept := e.DiskBytes()
	v.Close()
	mustClose(t, e)
	e = mustOpen(t, dir)
	defer mustClose(t, e)
	compact(t, e)
	if left := e.DiskBytes(); kept < compactKeys*10<<10 || left > 1<<10 {
		t.Errorf("%d bytes while the view was open, %d after it", kept, left)
	}
}

func checkTenth(t *testing.T, e *badgerdb.Engine, value []byte) {
	t.Helper()
	v := e.View()
	defer v.Close()
	n := 0
	err := v.Scan([]byte{0, 0}, nil, false, func(key, got []byte) (bool, error) {
		if string(key) != fmt.Sprintf("key-%04d", n) || !bytes.Equal(got, value) {
			t.Errorf("found %.20q with %d bytes, want key-%04d", key, len(got), n)
		}
		n += 10
		return true, nil
	})
	if err != nil || n != compactKeys {
		t.Errorf("%d keys: %v", n/10, err)
	}
}
