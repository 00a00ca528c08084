package systemtest

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestArchiveOnAFullDisk shows that health warns while the target is full, and that the archive then has lost nothing.
func TestArchiveOnAFullDisk(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=8m"); err != nil && os.Getenv("CI") == "" {
		t.Skipf("NOT TESTED: a full target: mount a tmpfs: %v: run as root with CAP_SYS_ADMIN", err)
	} else if err != nil {
		t.Fatalf("mount a tmpfs: %v: in CI a full target must be tested: run as root with CAP_SYS_ADMIN", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(disk, syscall.MNT_DETACH) })
	f, c := fleet.StartCluster(t, 1, "--partitions", "2")
	a := f.NewArchiver(filepath.Join(disk, "archive"), "", "--interval", "50ms", "--max-lag", "1s", "--name", "small")
	a.Start()
	a.AwaitMoment(c)
	warns := func() bool { return strings.Contains(a.Must(f, "status", "--json"), "archive_behind") }

	ballast := filepath.Join(disk, "ballast")
	f.Eventually("a warning that the disk is full", func() bool {
		_ = os.WriteFile(ballast, make([]byte, 8<<20), 0o600)
		return strings.Contains(a.Log.String(), "no space left on device")
	})
	if _, err := c.Put(t.Context(), "meanwhile", []byte("written")); err != nil {
		t.Fatal(err)
	}
	f.Eventually("health warns", warns)
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	a.AwaitMoment(c)
	f.Eventually("the warning ends", func() bool { return !warns() })
	a.Must(f, "archive", "verify", a.Target)
	if out := a.Must(f, "restore", a.Target, "--at", "latest",
		"--prefix", "meanwhile", "--into", "copy"); !strings.Contains(out, "restored 1 keys") {
		t.Errorf("restore: %s", out)
	}

	a.End(syscall.SIGTERM)
	f.Eventually("health warns without an archiver", warns)
	a.Must(f, "archive", "forget", "small")
	f.Eventually("the archive is forgotten", func() bool { return !warns() })
}
