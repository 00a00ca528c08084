package badgerdb

import (
	"errors"
	"os"
	"syscall"
)

// openDirect opens a file for reads that do not fill the page cache. macOS may still answer them from pages that it has.
func openDirect(path string) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if _, _, errno := syscall.Syscall(syscall.SYS_FCNTL, f.Fd(), syscall.F_NOCACHE, 1); errno != 0 {
		return nil, errors.Join(os.NewSyscallError("fcntl", errno), f.Close())
	}
	return f, nil
}
