package badgerdb

import (
	"runtime"
	"syscall"
	"testing"
)

// sectorsRead returns how many sectors of 512 bytes the disk has read for fn.
func sectorsRead(t *testing.T, fn func()) int64 {
	t.Helper()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, after syscall.Rusage
	must(t, syscall.Getrusage(syscall.RUSAGE_THREAD, &before))
	fn()
	must(t, syscall.Getrusage(syscall.RUSAGE_THREAD, &after))
	return int64(after.Inblock - before.Inblock) //nolint:unconvert // the field's type differs between systems
}

// The tables have just been written and read, so the page cache has them.
func TestScrubReadsTheDisk(t *testing.T) {
	l := newLayered(t, 256)
	l.expectWhole(t)
	probe := sectorsRead(t, func() {
		fd, err := syscall.Open(l.tables()[0].path, syscall.O_RDONLY|syscall.O_DIRECT, 0)
		if err == nil {
			page, _ := syscall.Mmap(-1, 0, alignment, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
			_, _ = syscall.Read(fd, page)
			_, _ = syscall.Munmap(page), syscall.Close(fd)
		}
	})
	if probe == 0 {
		t.Skip("the file system of the temporary directory has no disk, or does not count direct reads")
	}
	if read := 512 * sectorsRead(t, func() { must(t, l.Scrub(t.Context(), nil)) }); read < l.DiskBytes() {
		t.Errorf("the disk has read %d of %d bytes", read, l.DiskBytes())
	}
}
