//go:build unix

package wholetest

import (
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/storage/disk"
	"github.com/ringkv/ringkv/storage/raftlog"
)

const plenty = 100 << 30 // free bytes

func freeBytes(dir string) (int64, error) { return disk.FreeBytes(dir) }

// testDisk is a data directory. The raft log is in memory, the other files are real. It implements raftlog.FS.
type testDisk struct {
	dir string
	rng *rand.Rand // decides which call fails; safe for concurrent use

	fsync      atomic.Int64 // how long one takes, a time.Duration
	mergeSlice atomic.Int64 // how long merges take for 512 KiB, a time.Duration
	free       atomic.Int64
	failNext   atomic.Bool   // the next write or fsync of the raft log fails
	failed     atomic.Bool   // one has
	syncing    chan struct{} // a receiver learns that an fsync begins

	mu  sync.Mutex // guards log and its files
	log *memfs.FS
}

func (w *world) newDisk() *testDisk {
	dir, err := os.MkdirTemp(w.scratch, "disk")
	w.must(err)
	d := &testDisk{dir: dir, rng: w.diskRNG, log: memfs.New(), syncing: make(chan struct{})}
	d.fsync.Store(int64(w.shape.fsync))
	d.free.Store(plenty)
	return d
}

// remains returns a copy of what is on d now. All goroutines must be blocked.
func (w *world) remains(d *testDisk) *testDisk {
	c := w.newDisk()
	w.must(os.CopyFS(c.dir, os.DirFS(d.dir)))
	d.mu.Lock()
	defer d.mu.Unlock()
	c.log = d.log.Clone()
	c.log.Kill()
	c.fsync.Store(d.fsync.Load())
	c.free.Store(d.free.Load())
	return c
}

// damageTable damages one of the engine's tables in place, and returns where. All goroutines must be blocked.
func (d *testDisk) damageTable(kind rot.Kind, rng *rand.Rand) (table string, offset int64, err error) {
	tables, err := filepath.Glob(filepath.Join(datadir.Engine(d.dir), "*.sst"))
	var total int64
	for _, name := range tables {
		info, err := os.Stat(name)
		if err != nil {
			return "", 0, err
		}
		if total += info.Size(); info.Size() > 0 && rng.Int64N(total) < info.Size() {
			table, offset = name, rng.Int64N(info.Size())
		}
	}
	if table == "" {
		return "", 0, err
	}
	offset = max(0, offset-int64(rng.IntN(8))) // selects the bit
	return filepath.Base(table), offset, kind.File(table, int(offset))
}

// inLog is the name of a file in disk.log. It does not depend on disk.dir, which differs in a copy.
func inLog(path string) string { return filepath.Join("log", filepath.Base(path)) }

// MkdirAll creates a real, empty directory. A node that has deleted it has deleted its log.
func (d *testDisk) MkdirAll(dir string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		d.log = memfs.New()
	}
	return os.MkdirAll(dir, 0o700)
}

func (d *testDisk) List(string) ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.log.List("log")
}

func (d *testDisk) Create(path string) (raftlog.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f, err := d.log.Create(inLog(path))
	return logFile{d, f}, err
}

func (d *testDisk) Open(path string) (raftlog.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f, err := d.log.Open(inLog(path))
	return logFile{d, f}, err
}

func (d *testDisk) Remove(path string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.log.Remove(inLog(path))
}

func (d *testDisk) SyncDir(string) error { return d.sync(func() error { return d.log.SyncDir("log") }) }

// Lock does nothing: the engine locks a real file.
func (d *testDisk) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// sync takes virtual time. Nothing is durable before its end.
func (d *testDisk) sync(do func() error) error {
	select {
	case d.syncing <- struct{}{}:
	default:
	}
	time.Sleep(time.Duration(d.fsync.Load()))
	if d.fails() {
		return syscall.EIO
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return do()
}

func (d *testDisk) fails() bool {
	fails := d.failNext.Load() && d.rng.IntN(2) == 0 && d.failNext.CompareAndSwap(true, false)
	if fails {
		d.failed.Store(true)
	}
	return fails
}

type logFile struct {
	disk *testDisk
	raftlog.File
}

func (f logFile) Sync() error { return f.disk.sync(f.File.Sync) }

func (f logFile) ReadAt(b []byte, off int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	return f.File.ReadAt(b, off)
}

func (f logFile) WriteAt(b []byte, off int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if f.disk.fails() {
		n, _ := f.File.WriteAt(b[:len(b)/2], off)
		return n, syscall.ENOSPC
	}
	return f.File.WriteAt(b, off)
}

func (f logFile) Truncate(size int64) error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	return f.File.Truncate(size)
}

func (f logFile) Size() (int64, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	return f.File.Size()
}
