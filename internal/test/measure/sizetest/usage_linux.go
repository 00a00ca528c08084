package sizetest

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Usage is what a process has used since its start.
type Usage struct {
	CPU           time.Duration
	Read, Written int64 // bytes, from and to the disk
	Memory        int64 // bytes that it has now and that the kernel cannot evict: anonymous pages and page tables
}

// UsageOf returns the usage of a process. Counts that the kernel does not keep are 0.
func UsageOf(pid int) Usage {
	counts := make(map[string]int64)
	for _, file := range []string{"io", "status"} {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
		for line := range strings.Lines(string(text)) {
			if f := strings.Fields(line); len(f) > 1 {
				counts[f[0]], _ = strconv.ParseInt(f[1], 10, 64)
			}
		}
	}
	var cpu unix.Timespec
	_ = unix.ClockGettime(int32(^pid<<3|2), &cpu) // the clock that clock_getcpuclockid(3) returns
	return Usage{
		CPU: time.Duration(cpu.Nano()), Read: counts["read_bytes:"], Written: counts["write_bytes:"] - counts["cancelled_write_bytes:"],
		Memory: (counts["RssAnon:"] + counts["VmPTE:"]) << 10,
	}
}

// AwaitQuiet returns when a process has written less than 1 MiB in a period.
func AwaitQuiet(pid int, period time.Duration) {
	for before := int64(-1 << 20); UsageOf(pid).Written-before >= 1<<20; time.Sleep(period) {
		before = UsageOf(pid).Written
	}
}

// Evict removes the files below a directory from the page cache, except for pages that a process has mapped. It returns the space that
// they take on the disk.
func Evict(t *testing.T, dir string) (diskBytes int64) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var n int64
			n, err = evictFile(path)
			diskBytes += n
		}
		if errors.Is(err, fs.ErrNotExist) && path != dir { // it was removed meanwhile
			return nil
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return diskBytes
}

func evictFile(path string) (diskBytes int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	var stat unix.Stat_t
	err = errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), unix.Fstat(int(f.Fd()), &stat), f.Close())
	return stat.Blocks * 512, err
}
