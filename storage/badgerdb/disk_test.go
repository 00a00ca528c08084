package badgerdb

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// The calls of a disk that memfs lacks.
const (
	opRename memfs.Op = "rename"
	opLink   memfs.Op = "link"
	opClose  memfs.Op = "close"
	opMkdir  memfs.Op = "mkdir"
	opLock   memfs.Op = "lock"
)

// asideDir is the second directory of a disk. All other paths are in the first one.
const asideDir = "damaged"

// nameOf returns the name under which a disk keeps a file.
func nameOf(path string) string {
	if filepath.Dir(path) == asideDir {
		return path
	}
	return filepath.Base(path)
}

func inDir(name, dir string) bool { return (filepath.Dir(name) == asideDir) == (dir == asideDir) }

// testDisk is a fileSystem with two directories. memfs has the contents of the files. The names are kept here, since memfs cannot rename, and
// since the tests choose which changes of names a power cut keeps. A disk must be used by one goroutine at a time.
type testDisk struct {
	// before, if set, is called before each call. If it returns an error, the call fails with it.
	before func(op memfs.Op, path string) error

	contents *memfs.FS
	files    int         // that were ever created
	names    directory   // the current ones
	synced   directory   // the durable ones
	unsynced []directory // the changes from synced to names, in order; each is atomic
}

// directory maps the names of files to their paths in memfs. In a change, an empty path removes the name.
type directory map[string]string

func (d directory) apply(change directory) {
	maps.Copy(d, change)
	maps.DeleteFunc(d, func(_, path string) bool { return path == "" })
}

// image is the contents of all files by their names.
type image map[string][]byte

// newDisk returns a disk on which an image is durable.
func newDisk(files image) *testDisk {
	d := &testDisk{names: directory{}}
	d.attach(memfs.New())
	for name, content := range files {
		d.names[name] = d.newPath(name)
		d.contents.Replace(d.names[name], content)
	}
	d.synced = maps.Clone(d.names)
	return d
}

func (d *testDisk) attach(contents *memfs.FS) {
	d.contents, contents.Fail, contents.ForgetFailedSyncs = contents, d.call, true
}

func (d *testDisk) newPath(name string) string {
	d.files++
	return fmt.Sprintf("/%d/%s", d.files, name)
}

func (d *testDisk) call(op memfs.Op, path string) error {
	if d.before == nil {
		return nil
	}
	return d.before(op, filepath.Base(path))
}

func (d *testDisk) change(c directory) {
	d.names.apply(c)
	d.unsynced = append(d.unsynced, c)
}

// find returns the path in memfs of the file that a call needs.
func (d *testDisk) find(op memfs.Op, path string) (string, error) {
	found, ok := d.names[nameOf(path)]
	if err := d.call(op, path); err != nil || ok {
		return found, err
	}
	return "", &os.PathError{Op: string(op), Path: path, Err: os.ErrNotExist}
}

func (d *testDisk) MkdirAll(dir string) error { return d.call(opMkdir, dir) }

func (d *testDisk) Lock(path string) (io.Closer, error) {
	if err := d.call(opLock, path); err != nil {
		return nil, err
	}
	return d.contents.Lock(path)
}

func (d *testDisk) List(dir string) ([]string, error) {
	if err := d.call(memfs.OpList, dir); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.names)), func(name string) bool { return !inDir(name, dir) }), nil
}

func (d *testDisk) Create(path string) (raftlog.File, error) {
	name := nameOf(path)
	if d.names[name] != "" {
		return nil, &os.PathError{Op: "create", Path: path, Err: os.ErrExist}
	}
	path = d.newPath(name)
	f, err := d.contents.Create(path)
	if err != nil {
		return nil, err
	}
	d.contents.Fail = nil // the name in memfs is not the engine's, and always durable
	err = d.contents.SyncDir(filepath.Dir(path))
	d.contents.Fail = d.call
	d.change(directory{name: path})
	return diskFile{f, d, name}, err
}

func (d *testDisk) Open(path string) (raftlog.File, error) {
	found, err := d.find(memfs.OpOpen, path)
	if err != nil {
		return nil, err
	}
	d.contents.Fail = nil // find has counted the call
	f, err := d.contents.Open(found)
	d.contents.Fail = d.call
	return diskFile{f, d, path}, err
}

func (d *testDisk) OpenReader(path string, _ bool) (reader, error) { return d.Open(path) }

func (d *testDisk) ReadFile(path string) ([]byte, error) {
	found, err := d.find(memfs.OpRead, path)
	if err != nil {
		return nil, err
	}
	return d.contents.Content(found), nil
}

func (d *testDisk) Remove(path string) error {
	_, err := d.find(memfs.OpRemove, path)
	if err == nil {
		d.change(directory{nameOf(path): ""})
	}
	return err
}

func (d *testDisk) Rename(from, to string) error {
	found, err := d.find(opRename, from)
	if err == nil {
		d.change(directory{nameOf(from): "", nameOf(to): found})
	}
	return err
}

func (d *testDisk) Link(from, to string) error {
	found, err := d.find(opLink, from)
	if err == nil && d.names[nameOf(to)] != "" {
		return &os.PathError{Op: "link", Path: to, Err: os.ErrExist}
	}
	if err == nil {
		d.change(directory{nameOf(to): found})
	}
	return err
}

func (d *testDisk) SyncDir(dir string) error {
	if err := d.call(memfs.OpSyncDir, dir); err != nil {
		return err
	}
	d.unsynced = slices.DeleteFunc(d.unsynced, func(c directory) bool {
		synced := inDir(slices.Collect(maps.Keys(c))[0], dir)
		if synced {
			d.synced.apply(c)
		}
		return synced
	})
	return nil
}

// diskFile is a file whose Close can fail.
type diskFile struct {
	raftlog.File
	disk *testDisk
	path string
}

func (f diskFile) Close() error { return errors.Join(f.disk.call(opClose, f.path), f.File.Close()) }

// killed returns a copy as the next process finds it after kill -9: nothing is lost, and nothing more is durable.
func (d *testDisk) killed() *testDisk {
	c := &testDisk{files: d.files, names: maps.Clone(d.names), synced: maps.Clone(d.synced), unsynced: slices.Clone(d.unsynced)}
	c.attach(d.contents.Clone())
	return c
}

// loseAll is the random source with which memfs loses all unsynced writes.
type loseAll struct{}

func (loseAll) Uint64() uint64 { return 0 }

// powerCuts calls visit with images that a power cut may leave. The unsynced changes of names are all lost, all kept, or kept at random, or
// one is lost alone, or kept alone. The unsynced writes are all lost, all kept, or torn at random.
func (d *testDisk) powerCuts(rng *rand.Rand, visit func(how string, files image)) {
	lost, torn := d.contents.Clone(), d.contents.Clone()
	lost.Crash(rand.New(loseAll{}))
	torn.Crash(rng)
	if path := d.names[stateName]; len(lost.Content(path)) == stateBytes { // an overwritten sector is old or new
		torn.Replace(path, []*memfs.FS{lost, d.contents}[rng.IntN(2)].Content(path))
	}
	all := uint64(1)<<len(d.unsynced) - 1
	choices := []uint64{0, all, rng.Uint64() & all, rng.Uint64() & all}
	for i := range d.unsynced {
		choices = append(choices, 1<<i, all&^(1<<i))
	}
	slices.Sort(choices)
	for _, kept := range slices.Compact(choices) {
		names, changes := maps.Clone(d.synced), []directory(nil)
		for i, c := range d.unsynced {
			if kept>>i&1 == 1 {
				names.apply(c)
				changes = append(changes, c)
			}
		}
		for i, contents := range []*memfs.FS{lost, d.contents, torn} {
			files := image{}
			for name, path := range names {
				files[name] = contents.Content(path)
			}
			visit(fmt.Sprintf("unsynced writes %s, unsynced names kept: %v", []string{"lost", "kept", "torn"}[i], changes), files)
		}
	}
}
