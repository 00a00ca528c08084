package backups

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

// scriptedRegistry is an IndexRegistry that stores nothing.
type scriptedRegistry struct {
	beforeReplace func() // is called once; may be nil
	replaced      int
	revertErr     error
	reverted      int
}

func (*scriptedRegistry) Current(context.Context) (fieldindex.Set, error) {
	return fieldindex.Set{}, nil
}

func (r *scriptedRegistry) Replace(_ context.Context, _ uint64, _ []fieldindex.Definition, running func() error) error {
	if before := r.beforeReplace; before != nil {
		r.beforeReplace = nil
		before()
	}
	err := running()
	if err == nil {
		r.replaced++
	}
	return err
}

func (r *scriptedRegistry) Revert(context.Context, uint64) error {
	r.reverted++
	return r.revertErr
}

// restorerWithIndexes returns a Restorer of an empty cluster, and a backup whose header has definitions.
func restorerWithIndexes(t *testing.T, definitions ...fieldindex.Definition) (*Restorer, *scriptedRegistry, []byte) {
	t.Helper()
	c := newMemoryCluster(t, 2)
	r, registry := c.node(c).r, new(scriptedRegistry)
	r.cfg.Indexes = registry
	var file bytes.Buffer
	w, err := backupfile.NewWriter(&file, backupfile.Header{ID: 1, Created: time.Now(), Indexes: append([]fieldindex.Definition{}, definitions...)})
	c.must(err)
	c.must(w.Close(0, nil))
	return r, registry, file.Bytes()
}

func TestDecimalIndexIsRestoredFromItsLevel(t *testing.T) {
	prices := fieldindex.Definition{Name: "prices", Fields: []fieldindex.Field{{Pointer: "/price", Type: fieldindex.Decimal}}}
	r, registry, file := restorerWithIndexes(t, prices)
	r.cfg.Level = func() feature.Level { return feature.Totals - 1 }
	_, err := r.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
	if !errors.Is(err, ErrBadBackup) || !strings.Contains(err.Error(), "index prices has a field of the type decimal") || registry.replaced > 0 {
		t.Errorf("below the level, the restore has stored its definitions %d times: %v", registry.replaced, err)
	}
	r, registry, file = restorerWithIndexes(t, prices)
	if _, err := r.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{}); err != nil || registry.replaced != 1 {
		t.Errorf("at the level, the restore has stored its definitions %d times: %v", registry.replaced, err)
	}
}

// A request stalls after its begin, until clients use the cluster again.
func TestLateRestoreChangesNoDefinitions(t *testing.T) {
	for _, overtaker := range []string{"undo", "repetition"} {
		r, registry, file := restorerWithIndexes(t)
		registry.beforeReplace = func() {
			var err error
			if overtaker == "undo" {
				err = r.GiveUp(t.Context(), "")
			} else {
				_, err = r.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
			}
			if err != nil {
				t.Fatal(err)
			}
			registry.replaced = 0
		}
		if _, err := r.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{}); !errors.Is(err, ErrNotEmpty) || registry.replaced > 0 {
			t.Errorf("after the %s, the late request has stored its definitions %d times: %v", overtaker, registry.replaced, err)
		}
	}
}

func TestRepeatedUndoTakesBackTheDefinitions(t *testing.T) {
	r, registry, file := restorerWithIndexes(t)
	if _, err := r.Restore(t.Context(), bytes.NewReader(file[:len(file)-1]), RestoreOptions{}); !errors.Is(err, ErrBadBackup) {
		t.Fatalf("a backup that was cut off: %v", err)
	}
	registry.revertErr = errors.New("no leader")
	if err := r.GiveUp(t.Context(), ""); !errors.Is(err, registry.revertErr) {
		t.Errorf("the first undo: %v", err)
	}
	registry.revertErr = nil
	if err := r.GiveUp(t.Context(), ""); err != nil || registry.reverted != 2 {
		t.Errorf("the second undo makes %d attempts in all, want 2: %v", registry.reverted, err)
	}
}
