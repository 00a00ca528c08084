// Package memfs implements raftlog.FS in memory and simulates crashes, for tests and the simulator.
//
// Synced data survives Crash. Any part of the other data may be lost. The same calls with the same random source have the same
// result. An FS must be used by one goroutine at a time.
package memfs

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"

	"github.com/ringkv/ringkv/storage/disk"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// ErrCrashed is returned by files that were opened before the last Crash or Kill.
var ErrCrashed = errors.New("memfs: file handle from before the crash")

// Op is a call of the file system.
type Op string

// The calls for which FS.Fail is called.
const (
	OpCreate   Op = "create"
	OpOpen     Op = "open"
	OpRemove   Op = "remove"
	OpList     Op = "list"
	OpSyncDir  Op = "syncdir"
	OpRead     Op = "read"
	OpWrite    Op = "write"
	OpSync     Op = "sync"
	OpTruncate Op = "truncate"
)

// FS is a file system. All directories exist.
type FS struct {
	// Fail, if set, is called before every call. If it returns an error, the call fails with it and changes nothing.
	Fail func(op Op, path string) error
	// ForgetFailedSyncs makes a Sync that fails mark the unsynced writes of its file as clean, as ext4 and XFS do. Reads return
	// them until the next Crash, but no later Sync stores them.
	ForgetFailedSyncs bool

	names       map[string]*inode // current files
	synced      map[string]*inode // durable files
	nameChanges []nameChange      // unsynced changes of names, in order
	locks       map[string]int    // path → epoch of the holder
	epoch       int               // number of crashes
}

// nameChange is an unsynced creation of a file, or its removal if node is nil.
type nameChange struct {
	path string
	node *inode
}

// New returns an empty file system.
func New() *FS {
	return &FS{names: map[string]*inode{}, synced: map[string]*inode{}, locks: map[string]int{}}
}

func (f *FS) fail(op Op, path string) error {
	if f.Fail == nil {
		return nil
	}
	return f.Fail(op, path)
}

// MkdirAll does nothing: every directory exists.
func (f *FS) MkdirAll(string) error { return nil }

// List implements raftlog.FS.
func (f *FS) List(dir string) ([]string, error) {
	if err := f.fail(OpList, dir); err != nil {
		return nil, err
	}
	var list []string
	for path := range f.names {
		if filepath.Dir(path) == filepath.Clean(dir) {
			list = append(list, filepath.Base(path))
		}
	}
	slices.Sort(list)
	return list, nil
}

// Create implements raftlog.FS. It returns fs.ErrExist if the file exists.
func (f *FS) Create(path string) (raftlog.File, error) {
	if err := f.fail(OpCreate, path); err != nil {
		return nil, err
	}
	if f.names[path] != nil {
		return nil, &fs.PathError{Op: "create", Path: path, Err: fs.ErrExist}
	}
	for _, older := range f.names { // a log seldom changes these again
		older.share()
	}
	n := &inode{}
	f.names[path] = n
	f.nameChanges = append(f.nameChanges, nameChange{path, n})
	return &handle{fs: f, path: path, node: n, epoch: f.epoch}, nil
}

// Open implements raftlog.FS. It returns fs.ErrNotExist if there is no such file.
func (f *FS) Open(path string) (raftlog.File, error) {
	if err := f.fail(OpOpen, path); err != nil {
		return nil, err
	}
	n := f.names[path]
	if n == nil {
		return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
	}
	return &handle{fs: f, path: path, node: n, epoch: f.epoch}, nil
}

// Remove implements raftlog.FS. It returns fs.ErrNotExist if there is no such file.
func (f *FS) Remove(path string) error {
	if err := f.fail(OpRemove, path); err != nil {
		return err
	}
	if f.names[path] == nil {
		return &fs.PathError{Op: "remove", Path: path, Err: fs.ErrNotExist}
	}
	delete(f.names, path)
	f.nameChanges = append(f.nameChanges, nameChange{path, nil})
	return nil
}

// SyncDir implements raftlog.FS. It does not sync the contents of files.
func (f *FS) SyncDir(dir string) error {
	if err := f.fail(OpSyncDir, dir); err != nil {
		return err
	}
	var rest []nameChange
	for _, m := range f.nameChanges {
		if filepath.Dir(m.path) == filepath.Clean(dir) {
			m.apply(f.synced)
		} else {
			rest = append(rest, m)
		}
	}
	f.nameChanges = rest
	return nil
}

func (m nameChange) apply(names map[string]*inode) {
	if m.node == nil {
		delete(names, m.path)
	} else {
		names[m.path] = m.node
	}
}

type lock struct {
	fs    *FS
	path  string
	epoch int
}

// Lock implements raftlog.FS. A crash releases the lock.
func (f *FS) Lock(path string) (io.Closer, error) {
	if epoch, held := f.locks[path]; held && epoch == f.epoch {
		return nil, disk.ErrLocked
	}
	f.locks[path] = f.epoch
	return &lock{f, path, f.epoch}, nil
}

func (l *lock) Close() error {
	if l.epoch == l.fs.epoch {
		delete(l.fs.locks, l.path)
	}
	return nil
}

// Crash simulates a power loss and closes all files. Each unsynced creation and removal is kept or lost. Each unsynced write is
// kept completely, not at all, up to some byte, or in some of its 512-byte sectors. rng chooses.
func (f *FS) Crash(rng *rand.Rand) {
	for _, m := range f.nameChanges {
		if rng.IntN(2) == 0 {
			m.apply(f.synced)
		}
	}
	f.nameChanges = nil
	f.names = maps.Clone(f.synced)
	for _, path := range slices.Sorted(maps.Keys(f.names)) {
		f.names[path].crash(rng)
	}
	f.epoch++
}

// Kill simulates kill -9. It closes all files and loses nothing.
func (f *FS) Kill() { f.epoch++ }

// Clone returns an independent copy, with the same synced and unsynced data. Open files stay with the original.
func (f *FS) Clone() *FS {
	c := New()
	copies := map[*inode]*inode{}
	clone := func(n *inode) *inode {
		if n == nil {
			return nil
		}
		if copies[n] == nil {
			copies[n] = n.clone()
		}
		return copies[n]
	}
	for path, n := range f.names {
		c.names[path] = clone(n)
	}
	for path, n := range f.synced {
		c.synced[path] = clone(n)
	}
	for _, m := range f.nameChanges {
		c.nameChanges = append(c.nameChanges, nameChange{m.path, clone(m.node)})
	}
	return c
}

// Content returns a copy of a file's current content, or nil if there is no such file.
func (f *FS) Content(path string) []byte {
	if n := f.names[path]; n != nil {
		return bytes.Clone(n.current)
	}
	return nil
}

// Replace sets the content of a file durably. Tests use it to damage files.
func (f *FS) Replace(path string, b []byte) {
	n := &inode{current: bytes.Clone(b), durable: bytes.Clone(b)}
	f.names[path], f.synced[path] = n, n
}
