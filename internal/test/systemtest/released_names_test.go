package systemtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/changelog"
)

// TestReleasedChangedNames shows that today's build reads the names of changed keys that releases have kept for archives, from 0.5.0 on.
// It opens them without a node, which would remove them as too old.
func TestReleasedChangedNames(t *testing.T) {
	packed, err := filepath.Glob(filepath.Join(releasedDir, "*", "changes", "names.tar.gz"))
	if err != nil || len(packed) == 0 {
		t.Fatalf("no names in %s: %v", releasedDir, err)
	}
	for _, file := range packed {
		dir := filepath.Join(t.TempDir(), "names")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		unpack(t, file, dir)
		checkChangedNames(t, filepath.Dir(dir), readRecord(t, strings.TrimSuffix(file, ".tar.gz")+".json").Versions)
	}
}

// checkChangedNames expects that the change log in dir begins with the names of the keys of versions, all in partition 0.
func checkChangedNames(t *testing.T, dir string, versions map[string]int64) {
	t.Helper()
	log, err := changelog.Open(dir, changelog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	const applied = 1000 // beyond the raft indexes of those keys
	log.SetApplied(0, applied)
	var names [][]byte
	for after := uint64(0); after < applied && len(names) == 0; after++ { // the log does not begin at index 0
		names, _, err = log.Names(0, after, applied, 1<<20)
	}
	if len(versions) == 0 {
		t.Error("the record has no key")
	}
	for key := range versions {
		if !slices.ContainsFunc(names, func(name []byte) bool { return string(name) == key }) {
			t.Errorf("the oldest names lack %q: %q, %v", key, names, err)
		}
	}
}

// writeChangedNames fills the change log of a released node until it keeps the names of the first keys, and packs only those into dir.
func writeChangedNames(t *testing.T, dir string) {
	w := newWriter(t, "1")
	w.f.StartReady(0)
	for _, key := range []string{"first", "second", "with {tag}"} {
		w.put(key, "", "text/plain", "value")
	}
	c := w.f.Client()
	defer c.Close()
	var filler []client.KeyValue
	for i := range 64 {
		filler = append(filler, client.KeyValue{Key: fmt.Sprint("filler/", i), Value: make([]byte, change.MaxValueBytes)})
	}
	names := filepath.Join(datadir.Changes(w.f.Nodes[0].Dir), "names")
	w.f.Eventually("the node keeps names", func() bool {
		if _, err := c.PutMany(t.Context(), filler); err != nil {
			t.Fatal(err)
		}
		files, _ := os.ReadDir(names) // the first name creates the directory
		return len(files) > 0
	})
	w.stop()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	w.save(names, filepath.Join(dir, "names"))
}
