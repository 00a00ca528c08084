package disk

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestMkdirAllSyncsParents: a power loss must not remove a new directory.
func TestMkdirAllSyncsParents(t *testing.T) {
	base := t.TempDir()
	var synced []string
	record := func(dir string) error {
		synced = append(synced, dir)
		return SyncDir(dir)
	}
	dir := filepath.Join(base, "a", "b", "c")
	for range 2 { // the second call finds nothing to create
		if err := mkdirAll(dir, 0o755, record); err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{base, filepath.Join(base, "a"), filepath.Join(base, "a", "b")}; !slices.Equal(synced, want) {
		t.Errorf("synced %v, want %v", synced, want)
	}
	if err := os.WriteFile(filepath.Join(base, "file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := mkdirAll(filepath.Join(base, "file", "d"), 0o755, record); err == nil {
		t.Error("created a directory in a file")
	}
}

func TestReplaceFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	for _, want := range []string{"old content", "new"} {
		if err := ReplaceFile(path, []byte(want)); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
}
