package transfer

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// diskStep is how much of a file is synced or freed at a time. The file system would otherwise delay the fsyncs of the raft log for as long
// as it takes to write or to free gigabytes.
const diskStep = 16 << 20

// Dir keeps received snapshots until they are installed.
type Dir struct {
	path     string
	usage    func() worker.DiskUsage
	next     atomic.Uint64 // distinguishes files of the same moment
	progress progress
	resumed  []string // names of the files of Resume

	// New sets these. Each may be nil.
	space      *space
	background func(func())
	stored     func(ring.PartitionID) int64
}

// NewDir returns the snapshots below path. usage is how full their disk is.
func NewDir(path string, usage func() worker.DiskUsage) *Dir { return &Dir{path: path, usage: usage} }

// File is a received snapshot: complete, verified and durable.
type File struct {
	path    string
	dir     *Dir
	running *running // nil for a file of Dir.Open

	// These are 0 for a file of an earlier process.
	group   ring.PartitionID
	entries int64 // see Dir.receive
}

// Name identifies the file for Dir.Open.
func (f File) Name() string { return filepath.Base(f.path) }

// Open returns the contents. Reading them counts as the progress of the installation.
func (f File) Open() (io.ReadCloser, error) {
	r, err := os.Open(f.path)
	if err != nil || f.running == nil {
		return r, err
	}
	f.dir.progress.beginInstall(f.running, sizeOf(r))
	return installReader{r, &f.dir.progress, f.running}, nil
}

// sizeOf returns 0 if the size is not known.
func sizeOf(f *os.File) int64 {
	info, err := f.Stat()
	if err != nil {
		return 0
	}
	return info.Size()
}

// OnlyCopy implements worker.SnapshotFile. The sender of the file still has the state.
func (File) OnlyCopy() bool { return false }

// Remove deletes the file. If that fails, Clear deletes it at the next start.
func (f File) Remove() {
	if f.dir == nil {
		return
	}
	f.dir.remove(f.path)
	f.dir.progress.end(f.running)
	if f.dir.space != nil {
		f.dir.space.release(f)
	}
}

// remove deletes the name of a file at once, and frees the space of a large one in the background.
func (d *Dir) remove(path string) {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	removed := os.Remove(path) == nil
	if err != nil {
		return
	}
	size := sizeOf(f)
	if !removed || size <= diskStep || d.background == nil {
		_ = f.Close() // nothing was written
		return
	}
	d.background(func() {
		defer f.Close()
		for size > diskStep && f.Truncate(size-diskStep) == nil && f.Sync() == nil {
			size -= diskStep
		}
	})
}

// Open verifies a file and returns it.
func (d *Dir) Open(name string) (File, error) {
	f := File{path: filepath.Join(d.path, filepath.Base(name)), dir: d}
	r, err := os.Open(f.path)
	if err != nil {
		return f, err
	}
	defer r.Close()
	_, err = snapshot.Verify(bufio.NewReaderSize(r, 256<<10))
	return f, err
}

// Resume returns the file of an installation that a crash has interrupted. It does not verify the file, because the installation does. It
// must not run beside Clear.
func (d *Dir) Resume(name string) File {
	f := File{path: filepath.Join(d.path, filepath.Base(name)), dir: d}
	var p ring.PartitionID
	if _, err := fmt.Sscanf(f.Name(), "%d-", &p); err == nil { // as create names them
		f.running = d.progress.begin(p)
	}
	d.resumed = append(d.resumed, f.Name())
	return f
}

// Clear removes all files but those of Resume.
func (d *Dir) Clear() error {
	files, err := os.ReadDir(d.path)
	if err != nil {
		return fmt.Errorf("clear snapshot directory: %w", err)
	}
	for _, f := range files {
		if slices.Contains(d.resumed, f.Name()) {
			continue
		}
		if err := os.Remove(filepath.Join(d.path, f.Name())); err != nil {
			return fmt.Errorf("clear snapshot directory: %w", err)
		}
	}
	return nil
}
