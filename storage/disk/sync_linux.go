package disk

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// syncData calls fdatasync, which does not write the inode if only the file's times have changed. It must not be a raw system call:
// a garbage collection would stop all goroutines until that returns.
func syncData(f *os.File) error {
	for {
		err := syscall.Fdatasync(int(f.Fd()))
		if err != syscall.EINTR {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}

func startWrite(f *os.File) { _ = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) }
