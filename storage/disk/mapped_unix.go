//go:build unix && !linux

package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// syncMapped calls msync before fsync: POSIX does not guarantee that fsync writes changes made through mappings. All mappings of
// a file share their pages, so a new one serves.
func syncMapped(f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() > 0 {
		data, err := unix.Mmap(int(f.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED)
		if err != nil {
			return os.NewSyscallError("mmap", err)
		}
		if err := errors.Join(unix.Msync(data, unix.MS_SYNC), unix.Munmap(data)); err != nil {
			return os.NewSyscallError("msync", err)
		}
	}
	return f.Sync()
}
