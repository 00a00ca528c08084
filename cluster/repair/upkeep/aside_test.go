package upkeep

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

func TestDamagedTableIsKeptUntilItsReplicaIsWhole(t *testing.T) {
	dir, marker := t.TempDir(), layout.MetaKey(3, layout.MetaMarker)
	table := filepath.Join(dir, "000007-0badc0de.sst")
	e, err := badgerdb.Open(badgerdb.Config{Dir: t.TempDir()})
	if err := errors.Join(err, os.WriteFile(table, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	for _, step := range []struct {
		name string
		do   func() error
		kept bool
	}{
		{"keys are lost", func() error { return e.RecordLost(layout.PartitionRange(3)) }, true},
		{"a copy is being installed", func() error {
			begin := engine.Write{Key: marker, Value: layout.Marker{Kind: layout.InstallMarker}.Encode()}
			return errors.Join(e.WriteAll([]engine.Write{begin}), e.ForgetLost(layout.PartitionRange(3)))
		}, true},
		{"that is given up", func() error {
			return e.WriteAll([]engine.Write{{Key: marker, Value: layout.Marker{Kind: layout.DropMarker}.Encode()}})
		}, true},
		{"another copy is installed", func() error { return e.WriteAll([]engine.Write{{Key: marker, Deleted: true}}) }, false},
	} {
		if err := step.do(); err != nil {
			t.Fatal(err)
		}
		_, err := releaseDamaged(dir, e)
		if _, gone := os.Stat(table); err != nil || (gone == nil) != step.kept {
			t.Errorf("%s: %v; the table: %v", step.name, err, gone)
		}
	}
}

func TestFormerStateOverwritesNoEarlierOne(t *testing.T) {
	pending := filepath.Join(t.TempDir(), "pending")
	for _, want := range []string{"partition-3.snap", "partition-3.2.snap", "partition-3.3.snap"} {
		if err := os.WriteFile(pending, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if path, err := keepForGood(pending, 3); err != nil || filepath.Base(path) != want {
			t.Fatalf("%s, %v; want %s", path, err, want)
		}
	}
}
