package systemtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestReleasedBackups shows that today's build verifies and restores a backup of each release but the first, which has no backups.
func TestReleasedBackups(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	records, err := filepath.Glob(filepath.Join(releasedDir, "*", "stopped.json"))
	if err != nil || len(records) == 0 {
		t.Fatalf("no test data in %s: %v", releasedDir, err)
	}
	for _, name := range records {
		dir := filepath.Dir(name)
		if filepath.Base(dir) == release.First {
			continue
		}
		t.Run(filepath.Base(dir), func(t *testing.T) {
			file, keys := releasedBackup(t, dir)
			f, _ := fleet.StartCluster(t, 1, "--partitions", "2")
			f.Ringkv("backup", "verify", file)
			f.Ringkv("restore", file, "--keep-ttl")
			wantKeys(f, keys)
		})
	}
}

// releasedBackup returns a backup of the release in dir, and its keys as describeKeys has them. It is the full backup of the plain
// archive. A release without archives has it in the directory "backup".
func releasedBackup(t *testing.T, dir string) (file string, keys map[string]string) {
	t.Helper()
	states := readRecord(t, filepath.Join(dir, "stopped.json")).Archives["plain"]
	if len(states) == 0 {
		readJSON(t, filepath.Join(dir, "backup", "keys.json"), &keys)
		return filepath.Join(dir, "backup", "stopped.backup"), keys
	}
	archive := t.TempDir()
	unpack(t, filepath.Join(dir, "archives", "plain.tar.gz"), archive)
	files, err := filepath.Glob(filepath.Join(archive, "*", "*.backup"))
	if err != nil || len(files) == 0 {
		t.Fatalf("the plain archive has no full backup: %v", err)
	}
	return files[0], states[0].Keys
}

// TestWriteReleasedBackup has a release without archives back up its data directory "stopped". It is not a test.
func TestWriteReleasedBackup(t *testing.T) {
	dir := dirToRecord(t, "backup")
	w := newWriter(t, "4")
	unpack(t, filepath.Join(filepath.Dir(dir), "stopped.tar.gz"), w.f.Nodes[0].Dir)
	w.f.StartReady(0)
	writeJSON(t, filepath.Join(dir, "keys.json"), describeValues(w.f))
	w.backup(filepath.Join(dir, "stopped.backup"))
}

// backup writes a backup with the command of the released build.
func (w *writer) backup(file string) {
	w.t.Helper()
	cmd := w.f.Command(w.t.Context(), w.f.Nodes, "backup", file)
	cmd.Path = fleet.Released(w.t)
	if out, err := cmd.CombinedOutput(); err != nil {
		w.t.Fatalf("backup: %v\n%s", err, out)
	}
	if err := os.Chmod(file, 0o644); err != nil {
		w.t.Fatal(err)
	}
}
