package disk

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Sync makes everything written to f durable. Other goroutines run meanwhile, however long the disk takes.
// It calls fdatasync, which does not write the inode if only the file's times have changed. It must not be a raw system call:
// a garbage collection would stop all goroutines until that returns.
func Sync(f *os.File) error {
	for {
		err := syscall.Fdatasync(int(f.Fd()))
		if err != syscall.EINTR {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}

// StartWrite asks the system to start writing f to the disk. It does not wait, and guarantees nothing.
func StartWrite(f *os.File) { _ = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) }
