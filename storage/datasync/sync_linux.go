package datasync

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// fdatasync does not write the inode if only the file's times have changed.

// syncYielding lets the Go scheduler use the processor meanwhile.
func syncYielding(f *os.File) error {
	for {
		err := syscall.Fdatasync(int(f.Fd()))
		if err != syscall.EINTR {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}

// syncBlocking keeps the processor: the scheduler does not know of a raw system call.
func syncBlocking(f *os.File) error {
	for {
		_, _, errno := syscall.RawSyscall(syscall.SYS_FDATASYNC, f.Fd(), 0, 0)
		switch errno {
		case 0:
			return nil
		case syscall.EINTR:
		default:
			return os.NewSyscallError("fdatasync", errno)
		}
	}
}

// syncMapped is a plain sync: on Linux mappings and files share their pages.
func syncMapped(f *os.File) error { return syncYielding(f) }

func startWrite(f *os.File) { _ = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) }
