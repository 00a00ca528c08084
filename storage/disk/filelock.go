package disk

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// This file keeps two processes from using the same directory.

// ErrLocked is returned when this process or another one holds the lock.
var ErrLocked = errors.New("directory is in use by another process")

// LockFile takes the exclusive lock of the file at path, which it creates if needed. The lock ends when the returned file is closed or
// the process ends. The file must never be removed: two processes could then lock two files of the same name.
func LockFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	err = flock(f)
	if err == nil {
		return f, nil
	}
	_ = f.Close()
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, fmt.Errorf("%w: lock file %s", ErrLocked, path)
	}
	return nil, os.NewSyscallError("flock", err)
}
