package badgerdb

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/ringkv/ringkv/storage/raftlog"
)

// fileSystem is the engine's access to its files. Tests replace it to cut the power and to fail calls. Only the logs of older builds
// are read and replayed without it.
type fileSystem interface {
	raftlog.FS
	// Rename replaces the file to by the file from, atomically. Before SyncDir, a crash may undo that.
	Rename(from, to string) error
	// Link gives the file from a second name. Before SyncDir, a crash may undo that.
	Link(from, to string) error
	ReadFile(path string) ([]byte, error)
	// OpenReader opens a file for reading. With direct, reads bypass the page cache, and must be aligned. The kernel reads no
	// more than is asked for.
	OpenReader(path string, direct bool) (reader, error)
}

// reader is an open file. ReadAt may return fewer bytes than asked for without an error.
type reader interface {
	io.ReaderAt
	io.Closer
	Size() (int64, error)
}

// writeFile creates a file and syncs its contents, but not its name. After an error it removes the file that it has created.
func writeFile(fs fileSystem, path string, content []byte) error {
	f, err := fs.Create(path)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(content, 0); err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, fs.Remove(path))
	}
	return nil
}

// temporarySuffix ends the name under which replaceFile writes. A crash can leave such a file.
const temporarySuffix = ".tmp"

// replaceFile writes a file durably. A crash or an error leaves the old or the new content.
func replaceFile(fs fileSystem, path string, content []byte) error {
	tmp := path + temporarySuffix
	if err := removeIfThere(fs, tmp); err != nil {
		return err
	}
	if err := writeFile(fs, tmp, content); err != nil {
		return err
	}
	if err := fs.Rename(tmp, path); err != nil {
		return err
	}
	return fs.SyncDir(filepath.Dir(path))
}

func removeIfThere(fs fileSystem, path string) error {
	if err := fs.Remove(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// osFS is the operating system's file system.
type osFS struct{ raftlog.FS }

func newOSFS() fileSystem { return osFS{raftlog.OS()} }

func (osFS) Rename(from, to string) error { return os.Rename(from, to) }

func (osFS) Link(from, to string) error { return os.Link(from, to) }

func (osFS) ReadFile(path string) ([]byte, error) { return os.ReadFile(path) }

func (osFS) OpenReader(path string, direct bool) (reader, error) {
	open := os.Open
	if direct {
		open = openDirect
	}
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	noReadAhead(f)
	return osReader{f}, nil
}

type osReader struct{ *os.File }

// ReadAt reads with one system call. os.File would continue after the end of the file, at an offset that is not aligned.
func (r osReader) ReadAt(b []byte, at int64) (int, error) {
	for {
		if n, err := pread(r.File, b, at); !errors.Is(err, syscall.EINTR) {
			return max(n, 0), err
		}
	}
}

func (r osReader) Size() (int64, error) {
	info, err := r.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
