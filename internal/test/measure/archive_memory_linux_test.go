package measure

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/fleet"
)

var archiveDays = flag.Int("archive-days", 0, "days of files, 43,200 each, in the target of TestArchiverOfAMonth")

// TestArchiverOfAMonth starts an archiver on a target with many days of files, and waits until it has deleted the oldest day. Those files
// are copies of the first full backup, because pruning reads only names and the base that it keeps.
// TestMemoryDoesNotGrowWithKeep in cmd/ringkv/archive is the small size.
func TestArchiverOfAMonth(t *testing.T) {
	if *archiveDays < 2 {
		t.Skip("it creates many files: give -archive-days a number, such as 31")
	}
	const limit = 200 << 20
	f, c := fleet.StartCluster(t, 1, "--partitions", "4")
	dir, today := t.TempDir(), time.Now().UTC().Truncate(24*time.Hour)
	a := f.NewArchiver(dir, dir, "--keep", fmt.Sprint(24*(*archiveDays-1), "h"))
	a.Start()
	a.AwaitMoment(c)
	a.End(syscall.SIGTERM)
	first := a.Files()[0]
	for i := range *archiveDays {
		writeNamesOfADay(t, dir, first, today.AddDate(0, 0, i-*archiveDays))
	}
	a.Flags = append(a.Flags, "--full-every", "2s") // pruning follows a full backup
	began := time.Now()
	a.Start()
	f.Within(30*time.Minute, "old files are deleted", func() bool { return strings.Contains(a.Log.String(), "old files deleted") })
	if left, _ := filepath.Glob(filepath.Join(dir, "2*")); len(left) != *archiveDays { // a test that passes midnight loses a day and gains one
		t.Errorf("%d folders are left, want all but the oldest", len(left))
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", a.Cmd.Process.Pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var peak int64
	if _, bad := fmt.Sscan(rest, &peak); bad != nil {
		t.Fatal(err, bad)
	}
	peak <<= 10
	t.Logf("%d days: at most %d MiB; pruned after %v", *archiveDays, peak>>20, time.Since(began).Round(time.Second))
	if peak > limit {
		t.Errorf("the archiver took more than %d MiB", limit>>20)
	}
}

// writeNamesOfADay creates a full backup and files of changes for the rest of the day, as links to one copy of a backup.
func writeNamesOfADay(t *testing.T, dir, backup string, day time.Time) {
	number, _, _ := strings.Cut(filepath.Base(backup), "-")
	name := func(i int, kind string) string {
		at := day.Add(time.Duration(i) * 2 * time.Second)
		return filepath.Join(dir, day.Format(time.DateOnly), fmt.Sprintf("%s-0-%s.%s", number, at.Format("20060102T150405.000Z"), kind))
	}
	full := name(0, "backup")
	content, err := os.ReadFile(backup)
	if err == nil {
		err = os.Mkdir(filepath.Dir(full), 0o700)
	}
	if err == nil {
		err = os.WriteFile(full, content, 0o600)
	}
	for i := 1; i < 43_200 && err == nil; i++ {
		err = os.Link(full, name(i, "changes"))
	}
	if err != nil {
		t.Fatal(err)
	}
}
