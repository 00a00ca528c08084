package transfer

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/diskspace"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/datasync"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// Dir keeps received snapshots until they are installed.
type Dir struct {
	path  string
	usage func() worker.DiskUsage
	next  atomic.Uint64 // distinguishes files of the same moment
	space *space        // nil: only usage limits the files
}

// NewDir returns the snapshots below path. usage is how full their disk is.
func NewDir(path string, usage func() worker.DiskUsage) *Dir { return &Dir{path: path, usage: usage} }

// File is a received snapshot: complete, verified and durable.
type File struct {
	path  string
	space *space // where it has claimed space for its installation; may be nil
}

// Name identifies the file for Dir.Open.
func (f File) Name() string { return filepath.Base(f.path) }

// Open returns the contents.
func (f File) Open() (io.ReadCloser, error) { return os.Open(f.path) }

// Remove deletes the file. If that fails, Clear deletes it at the next start.
func (f File) Remove() {
	_ = os.Remove(f.path)
	if f.space != nil {
		f.space.release(f.path)
	}
}

// Open verifies a file and returns it.
func (d *Dir) Open(name string) (File, error) {
	f := File{path: filepath.Join(d.path, filepath.Base(name))}
	_, err := f.verify()
	return f, err
}

// verify reads the whole file and returns the metadata of the state in it.
func (f File) verify() (layout.Meta, error) {
	r, err := os.Open(f.path)
	if err != nil {
		return layout.Meta{}, err
	}
	defer r.Close()
	return snapshot.Verify(bufio.NewReaderSize(r, 256<<10))
}

// Clear removes all files. The worker must have installed those that it had accepted.
func (d *Dir) Clear() error {
	files, err := os.ReadDir(d.path)
	if err != nil {
		return fmt.Errorf("clear snapshot directory: %w", err)
	}
	for _, f := range files {
		if err := os.Remove(filepath.Join(d.path, f.Name())); err != nil {
			return fmt.Errorf("clear snapshot directory: %w", err)
		}
	}
	return nil
}

// partialFile is a snapshot that is being received.
type partialFile struct {
	File
	w     *os.File
	dir   *Dir
	group ring.PartitionID
	size  int64
	meta  *layout.Meta // nil until the header has arrived
}

// maxUsage is how full the disk may be while a snapshot of p is received. The metadata group's is small, and needed for repairs.
func maxUsage(p ring.PartitionID) worker.DiskUsage {
	if p == ring.MetaPartition {
		return worker.Tight
	}
	return worker.Normal
}

// create begins a file for a snapshot of p. The caller must call finish or discard.
func (d *Dir) create(p ring.PartitionID) (*partialFile, error) {
	f := &partialFile{dir: d, group: p}
	if p != ring.MetaPartition {
		f.space = d.space
	}
	f.path = filepath.Join(d.path, fmt.Sprintf("%d-%d-%d.snap", p, time.Now().UnixNano(), d.next.Add(1)))
	var err error
	f.w, err = os.OpenFile(f.path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	return f, err
}

// Write fails as soon as the disk lacks the space for the rest of the file and for its installation.
func (f *partialFile) Write(p []byte) (int, error) {
	if f.dir.usage() > maxUsage(f.group) {
		return 0, diskspace.ErrFull
	}
	n, err := f.w.Write(p)
	if f.size += int64(n); err != nil || f.space == nil {
		return n, err
	}
	if f.meta == nil {
		m, err := snapshot.ReadMeta(io.NewSectionReader(f.w, 0, f.size))
		if err != nil {
			return n, nil //nolint:nilerr // the header is not complete yet, or finish refuses the file
		}
		f.meta = &m
	}
	return n, f.space.claim(f.path, f.group, spaceToInstall(f.meta, f.size), f.size)
}

func (f *partialFile) discard() {
	_ = f.w.Close()
	f.Remove()
}

// finish syncs and verifies the file, and returns the metadata of the state in it.
func (f *partialFile) finish() (File, layout.Meta, error) {
	var meta layout.Meta
	err := errors.Join(f.w.Sync(), f.w.Close())
	if err == nil {
		meta, err = f.verify()
	}
	if err == nil {
		err = datasync.SyncDir(f.dir.path)
	}
	if err != nil {
		f.Remove()
		return File{}, layout.Meta{}, err
	}
	return f.File, meta, nil
}

// receive stores a stream as a file.
func (d *Dir) receive(p ring.PartitionID, r io.Reader) (File, layout.Meta, error) {
	f, err := d.create(p)
	if err != nil {
		return File{}, layout.Meta{}, err
	}
	if _, err := io.Copy(f, r); err != nil {
		f.discard()
		return File{}, layout.Meta{}, err
	}
	return f.finish()
}
