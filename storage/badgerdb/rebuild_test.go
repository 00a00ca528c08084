package badgerdb_test

import (
	"errors"
	"log/slog"
	"os"
	"testing"

	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
)

// TestRebuildWithoutEachFile removes each file in turn. After Rebuild each key has its value or is reported as lost. Without STATE or
// MANIFEST none is lost.
func TestRebuildWithoutEachFile(t *testing.T) {
	tier.Long(t)
	for build, from := range map[string]string{"today": onSeveralLevels(t), "first release": crashed(t, crashedCommits)} {
		v := newVictim(t, from)
		files, err := names(from)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range files {
			kind := fileKind(name)
			if kind == "other" {
				continue
			}
			v.restore()
			removed := os.Remove(v.path(name))
			unlisted, err := badgerdb.Rebuild(v.dir)
			if err := errors.Join(removed, err); err != nil || unlisted != (kind == "manifest") {
				t.Fatalf("%s without %s: unlisted %t, %v", build, name, unlisted, err)
			}
			if lost := lostKeys(t, v.dir); (lost > 0) != (kind == "table" || kind == "log") {
				t.Errorf("%s without %s: %d keys are lost", build, name, lost)
			}
		}
	}
}

// onSeveralLevels returns a closed directory with crashedCommits in many small tables.
func onSeveralLevels(t *testing.T) string {
	dir := t.TempDir()
	e, err := badgerdb.OpenSmall(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, e)
	commitUpTo(t, e, crashedCommits-2)
	compact(t, e)
	commitUpTo(t, e, crashedCommits)
	return dir
}

// lostKeys returns how many keys of the crashedCommits a directory reports as lost. The others must have their values.
func lostKeys(t *testing.T, dir string) (lost int) {
	t.Helper()
	e, err := badgerdb.Open(badgerdb.Config{Dir: dir, Salvage: true, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, e)
	v := e.View()
	defer v.Close()
	for n := uint64(1); n <= crashedCommits; n++ {
		for _, prefix := range []string{"first", "second", "third"} {
			switch value, err := v.Get(numbered(prefix, n)); {
			case errors.Is(err, engine.ErrCorrupt):
				lost++
			case string(value) != string(numbered("value", n)):
				t.Fatalf("%s of commit %d: %q, %v", prefix, n, value, err)
			}
		}
	}
	return lost
}
