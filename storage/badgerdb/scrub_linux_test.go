package badgerdb

import (
	"errors"
	"os"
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

// evictTables empties the page cache of an engine's tables. It returns a function that counts their cached bytes.
func evictTables(t *testing.T, e *Engine) (cached func() int) {
	each := func(fn func(f reader, whole span)) {
		for _, table := range e.tables() {
			must(t, e.tree.files.use(table, func(f reader) error { fn(f, span{size: int(table.size())}); return nil }))
		}
	}
	cached = func() (sum int) {
		each(func(f reader, whole span) {
			spans, _ := splitCached(f, whole)
			for _, s := range spans {
				sum += s.size
			}
		})
		return sum
	}
	each(func(f reader, _ span) { f.(pageCache).evict(span{}) })
	if cached() > 0 {
		t.Skip("the file system of the temporary directory keeps its files in memory")
	}
	return cached
}

func TestReadsTakeLittleOfThePageCache(t *testing.T) {
	e := openLikeANode(t, t.TempDir(), newOSFS()) // without sweeps, whose samples would fill the page cache
	must(t, e.WriteAll(writesOf(0, 5000, 'a')))
	cached := evictTables(t, e)
	v := e.view()
	defer v.Close()
	background := v.Background()
	defer background.Close()
	must(t, errors.Join(e.Scrub(t.Context(), nil), background.Scan(nil, nil, false, func(_, _ []byte) (bool, error) { return true, nil })))
	if n := cached(); n > int(e.DiskBytes())/20 { // the kernel may keep a few pages that are still locked
		t.Errorf("a scrub and a scan in the background have left %d of %d bytes in the page cache", n, e.DiskBytes())
	}
	cached = evictTables(t, e)
	_, err := v.Get([]byte(modelKey(2500)))
	if n := cached(); err != nil || n > max(32<<10, 8*os.Getpagesize()) {
		t.Errorf("a get has read %d bytes: %v", n, err)
	}
}
