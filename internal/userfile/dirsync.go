package userfile

import (
	"errors"
	"io/fs"
	"os"
	"runtime"
	"syscall"
)

// This file syncs directories that users name, which may be on any file system. A node's data directory must support the sync, and
// uses package disk.

// SyncDir makes the creations and renames of files in a directory durable, if that is possible. It is not if the directory cannot be read,
// like a drop box, or if IgnoreUnsupportedSync drops the error.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(IgnoreUnsupportedSync(d.Sync()), d.Close())
}

// IgnoreUnsupportedSync drops the error with which Windows and some network file systems refuse to sync a directory.
func IgnoreUnsupportedSync(err error) error {
	failed, ok := errors.AsType[*fs.PathError](err)
	if ok && failed.Op == "sync" && (runtime.GOOS == "windows" || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported)) {
		return nil
	}
	return err
}
