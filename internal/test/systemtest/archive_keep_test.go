package systemtest

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// With the recorded --keep 0s the second archiver deletes what the default would keep for a week.
func TestArchiverWithoutKeepUsesTheRecord(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f, _ := fleet.StartCluster(t, 1, "--partitions", "4")
	dir := t.TempDir()
	first := f.NewArchiver(dir, dir, "--keep", "0s")
	first.Start()
	f.Eventually("a full backup", func() bool { return !first.Last().IsZero() })
	first.End(syscall.SIGTERM)
	second := f.NewArchiver(dir, dir, "--interval", "100ms", "--full-every", "200ms")
	second.Start()
	f.Eventually("old files are deleted", func() bool { return strings.Contains(second.Log.String(), "old files deleted") })
	if records, _ := filepath.Glob(filepath.Join(dir, "keep-*")); len(records) != 1 {
		t.Errorf("records of --keep: %v", records)
	}
}
