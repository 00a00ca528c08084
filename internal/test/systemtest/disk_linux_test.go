package systemtest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

const (
	mib         = 1 << 20
	diskBytes   = 640 * mib
	diskReserve = 256 * mib // the minimum of --min-free-bytes
)

// useSmallDisks gives every node its own file system of diskBytes. This needs root privileges. Without them the test
// is skipped, or fails if it runs in CI.
func useSmallDisks(f *fleet.Fleet) {
	f.T.Helper()
	f.Extra = append(f.Extra, "--min-free-bytes", fmt.Sprint(diskReserve))
	for _, p := range f.Nodes {
		dir := f.T.TempDir()
		err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d", diskBytes))
		switch {
		case err != nil && os.Getenv("CI") != "":
			f.T.Fatalf("mount a tmpfs: %v: full disks cannot be tested here, and in CI they must be: run as root with CAP_SYS_ADMIN", err)
		case err != nil:
			f.T.Skipf("NOT TESTED: full disks: mount a tmpfs: %v: run as root with CAP_SYS_ADMIN", err)
		}
		f.T.Cleanup(func() {
			p.Kill()
			if err := syscall.Unmount(dir, 0); err != nil {
				f.T.Errorf("unmount %s: %v", dir, err)
			}
		})
		p.Dir = filepath.Join(dir, "data")
	}
}

// fillDisk leaves free bytes on a node's disk, by changing the size of a file next to its data directory.
func fillDisk(f *fleet.Fleet, p *fleet.Node, free int64) {
	f.T.Helper()
	mount := filepath.Dir(p.Dir)
	ballast, err := os.OpenFile(filepath.Join(mount, "ballast"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		f.T.Fatal(err)
	}
	defer ballast.Close()
	info, err := ballast.Stat()
	if err != nil {
		f.T.Fatal(err)
	}
	size := info.Size()
	if more := available(f, mount) - free; more < 0 {
		size = max(0, size+more)
		if err := ballast.Truncate(size); err != nil {
			f.T.Fatal(err)
		}
		return
	}
	// The steps get smaller, because the node writes at the same time.
	for step := int64(256 * mib); step >= 4096; {
		if available(f, mount)-step < free && free > 0 {
			step /= 2
			continue
		}
		switch err := syscall.Fallocate(int(ballast.Fd()), 0, size, step); {
		case err == nil:
			size += step
		case errors.Is(err, syscall.ENOSPC):
			step /= 2
		default:
			f.T.Fatalf("fill the disk of %s: %v", p.Name, err)
		}
	}
}

func available(f *fleet.Fleet, dir string) int64 {
	f.T.Helper()
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		f.T.Fatal(err)
	}
	return int64(st.Bavail) * st.Bsize
}

// awaitFullness waits until the metrics of a node report a level of disk fullness.
func awaitFullness(f *fleet.Fleet, p *fleet.Node, want string) {
	f.T.Helper()
	f.Within(fleet.Patience, p.Name+" to notice", func() bool {
		return strings.Contains(p.Metrics(), "\nringkv_disk_fullness "+want+"\n")
	})
}

// TestFullDisks fills the disk of one node, and then of all. It shows that no node ends, that reads and deletes still
// work, and that all writes work again when there is space.
func TestFullDisks(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testFullDisks, fleet.Secured, fleet.Today)
}

func testFullDisks(t *testing.T) {
	f := fleet.New(t, 3)
	useSmallDisks(f)
	f.Start(0)
	f.Ready(0)
	f.Start(1)
	f.Start(2)
	f.Ready(0, 1, 2)
	c := f.Client()
	t.Cleanup(func() { _ = c.Close() })
	f.Settled(c, 3)
	fill(t, c, 100)

	fillDisk(f, f.Nodes[2], 20*mib)
	awaitFullness(f, f.Nodes[2], "3")
	fill(t, c, 100)
	check(t, c, 100)
	own := f.ClientOf(2)
	if _, err := own.Get(t.Context(), "fill/1", client.Stale()); err != nil {
		t.Errorf("stale read at a full node: %v", err)
	}

	for _, p := range f.Nodes {
		fillDisk(f, p, diskReserve/2-16*mib)
	}
	for _, p := range f.Nodes {
		awaitFullness(f, p, "2")
	}
	if _, err := c.Put(t.Context(), "fill/1", []byte("more")); !errors.Is(err, api.ErrDiskFull) {
		t.Errorf("put on full disks: %v", err)
	}
	check(t, c, 100)
	if err := c.Delete(t.Context(), "fill/1"); err != nil {
		t.Errorf("delete on full disks: %v", err)
	}

	for _, p := range f.Nodes {
		fillDisk(f, p, diskBytes)
		awaitFullness(f, p, "0")
	}
	for i := range 100 { // each leader learns of the other nodes' space at its own time
		f.Within(fleet.Patience, "puts with space again", func() bool {
			_, err := c.Put(t.Context(), fmt.Sprint("fill/", i), nil)
			return err == nil
		})
	}
	fill(t, c, 100)
	f.Settled(c, 3)
	check(t, c, 100)
}

// TestDeletesFreeSpace fills a node until it rejects writes. It shows that deleting the keys frees enough space for
// new writes.
func TestDeletesFreeSpace(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testDeletesFreeSpace, fleet.Today, fleet.Secured)
}

func testDeletesFreeSpace(t *testing.T) {
	f := fleet.New(t, 1)
	useSmallDisks(f)
	f.Start(0)
	f.Ready(0)
	c := f.Client()
	t.Cleanup(func() { _ = c.Close() })
	value := bytes.Repeat([]byte{'x'}, mib)
	n := 0
	for refused := 0; refused < 20; { // consecutive errors: cleaning up may free some space for a while
		_, err := c.Put(t.Context(), fmt.Sprintf("large/%d", n), value)
		switch {
		case errors.Is(err, api.ErrDiskFull):
			refused++
			f.Pause(500 * time.Millisecond)
		case err != nil || n > diskBytes/mib:
			t.Fatalf("put %d: %v", n, err)
		default:
			n++
			refused = 0
		}
	}
	t.Logf("full after %d values", n)
	for i := range n {
		err := c.Delete(t.Context(), fmt.Sprintf("large/%d", i))
		// While tables are merged, there may be no space even for deletes for a while.
		for end := time.Now().Add(fleet.Patience); errors.Is(err, api.ErrDiskFull) && time.Now().Before(end); {
			f.Pause(500 * time.Millisecond)
			err = c.Delete(t.Context(), fmt.Sprintf("large/%d", i))
		}
		if err != nil {
			t.Fatalf("delete %d: %v", i, err)
		}
	}
	begun := time.Now()
	awaitFullness(f, f.Nodes[0], "0")
	t.Logf("space again after %v", time.Since(begun))
	// Compaction needs space for a short time, so the disk may be full again for a while.
	_, err := c.Put(t.Context(), "large/0", value)
	for end := begun.Add(fleet.Patience); errors.Is(err, api.ErrDiskFull) && time.Now().Before(end); {
		f.Pause(500 * time.Millisecond)
		_, err = c.Put(t.Context(), "large/0", value)
	}
	if err != nil {
		t.Errorf("put with space again: %v", err)
	}
}

// TestNoSpaceLeft fills the disk of a single node completely while it writes. The node may continue to read or end.
// It shows that the node does not crash, that its log says what to do, that it does not start again before there is
// space, and that no acknowledged write is lost.
func TestNoSpaceLeft(t *testing.T) {
	tier.Search(t)
	fleet.InWay(t, testNoSpaceLeft, fleet.Today, fleet.Secured)
}

func testNoSpaceLeft(t *testing.T) {
	for round := range 3 {
		t.Run(fmt.Sprint(round), testNoSpaceLeftOnce)
	}
}

func testNoSpaceLeftOnce(t *testing.T) {
	f := fleet.New(t, 1)
	useSmallDisks(f)
	f.Start(0)
	f.Ready(0)
	p := f.Nodes[0]
	// Large values make the log and the engine allocate disk space often.
	l := startLoad(f, workload.Config{Parts: workload.Registers | workload.Receipts, Clients: 8, Pause: time.Millisecond, LargestValue: 32 << 10})
	l.require(l.Progress(workload.All, 250))
	fillDisk(f, p, 0)
	f.Pause(2 * time.Second)
	l.stop()
	if log := p.Log.String(); strings.Contains(log, "SIGBUS") || strings.Contains(log, "fault") {
		t.Fatal("killed by a fault in memory")
	}
	select {
	case <-p.Exited():
		t.Log("it gave up")
		if !strings.Contains(p.Log.String(), "free some space under") {
			t.Error("without saying what to do")
		}
	default:
		t.Log("it goes on")
		if err := p.Stop(); err != nil {
			t.Error(err)
		}
	}

	f.Start(0)
	f.Within(fleet.Patience, "the start on a full disk to be refused", func() bool {
		return strings.Contains(p.Log.String(), "free some space there, then start it again")
	})
	<-p.Exited()
	fillDisk(f, p, diskBytes)
	f.Start(0)
	f.Ready(0)
	l.finish(p)
	if log := p.Log.String(); strings.Contains(log, "SIGBUS") {
		t.Fatal("killed by a fault in memory")
	}
}
