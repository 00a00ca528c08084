package raftlog

import (
	"io"
	"os"

	"github.com/ringkv/ringkv/storage/disk"
)

// OS returns the operating system's file system.
func OS() FS { return osFS{} }

type osFS struct{}

type osFile struct{ *os.File }

func (osFS) MkdirAll(dir string) error { return disk.MkdirAll(dir, 0o700) }

func (osFS) List(dir string) ([]string, error) {
	list, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	names := make([]string, 0, len(list))
	for _, e := range list {
		names = append(names, e.Name())
	}
	return names, nil
}

func (osFS) Create(path string) (File, error) { return openFile(path, os.O_CREATE|os.O_EXCL) }

func (osFS) Open(path string) (File, error) { return openFile(path, 0) }

func openFile(path string, flags int) (File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|flags, 0o600)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

func (osFS) Remove(path string) error { return os.Remove(path) }

func (osFS) SyncDir(dir string) error { return disk.SyncDir(dir) }

func (osFS) Lock(path string) (io.Closer, error) { return disk.LockFile(path) }

func (f osFile) Sync() error { return disk.Sync(f.File) }

func (f osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
