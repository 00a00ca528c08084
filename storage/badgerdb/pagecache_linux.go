package badgerdb

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// noReadAhead has the kernel read only what is asked for. A cursor reads ahead by itself.
func noReadAhead(f *os.File) { _ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) }

// noFaultAhead is noReadAhead for a mapping.
func noFaultAhead(mapped []byte) { _ = unix.Madvise(mapped, unix.MADV_RANDOM) }

var _ pageCache = osReader{}

func (r osReader) evict(s span) {
	_ = unix.Fadvise(int(r.Fd()), int64(s.at), int64(s.size), unix.FADV_DONTNEED) // only advice
}

func (r osReader) cachedPages(s span) ([]byte, error) {
	mapped, err := unix.Mmap(int(r.Fd()), int64(s.at), s.size, unix.PROT_NONE, unix.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	defer func() { _ = unix.Munmap(mapped) }() // fails only for an address that is not mapped
	pages := make([]byte, (s.size+os.Getpagesize()-1)/os.Getpagesize())
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), uintptr(s.size), uintptr(unsafe.Pointer(&pages[0])))
	if errno != 0 {
		return nil, errno
	}
	return pages, nil
}
