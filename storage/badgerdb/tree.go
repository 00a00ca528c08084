package badgerdb

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/ristretto/v2/z"

	"github.com/ringkv/ringkv/storage/engine"
)

// tree has the current levels, stores their changes, and knows the open views. Its methods may be called from any goroutine.
type tree struct {
	fs       fileSystem
	dir      string
	aside    string           // Config.Aside
	lastID   atomic.Uint64    // of a table
	builders *z.AllocatorPool // memory of two builders: the writer's and the compactor's
	buffers  sync.Pool        // of *[]byte, for the contents of files
	cursors  sync.Pool        // of *cursor

	damageFound chan struct{} // holds a token after a read or a merge has met a damaged table

	installing sync.Mutex // held from reading current to replacing it; locked before mu
	recording  sync.Mutex // held from reading losses to replacing them; locked before mu

	// lossesInDoubt is set if the last write of the file LOST has failed, so that it may differ from losses. recording guards it.
	lossesInDoubt bool

	mu      sync.Mutex     // guards the fields below
	current *levels        // nil after close
	commit  uint64         // the last one in current
	views   map[uint64]int // number of open views by their commit
	failed  error          // why nothing may be written any more
	losses  losses         // as in the file LOST
	era     *era           // the current one
}

// newEmptyTree returns a tree with the losses of a directory, and without its tables.
func newEmptyTree(files *dirFiles) (*tree, error) {
	lost, err := readLosses(files.fs, files.dir)
	if err != nil {
		return nil, err
	}
	t := &tree{
		fs: files.fs, dir: files.dir, builders: z.NewAllocatorPool(2), damageFound: make(chan struct{}, 1),
		current: newLevels([lastLevel + 1][]*tableFile{}), views: make(map[uint64]int), losses: lost, era: new(era),
	}
	t.lastID.Store(slices.Max(append(files.tables, 0)))
	return t, nil
}

// openTree opens the tables in the manifest of a checked directory. It removes the others, which a crash has left.
func openTree(fs fileSystem, dir string) (*tree, error) {
	files, err := listFiles(fs, dir)
	if err != nil {
		return nil, err
	}
	if !files.manifest {
		if err := writeManifest(fs, dir, &levels{}); err != nil {
			return nil, err
		}
	}
	listed, err := readManifest(fs, dir)
	if err != nil {
		return nil, err
	}
	t, err := newEmptyTree(files)
	if err != nil {
		return nil, err
	}
	var tables [lastLevel + 1][]*tableFile
	for _, id := range files.tables {
		level, ok := listed[id]
		if !ok {
			err = errors.Join(err, fs.Remove(tablePath(dir, id)))
		} else if table, failed := t.openTable(id, nil); failed != nil {
			err = errors.Join(err, failed)
		} else {
			tables[level] = append(tables[level], table)
		}
	}
	t.current = newLevels(tables)
	if err != nil {
		t.close()
		return nil, err
	}
	t.commit = t.current.lastCommit()
	return t, nil
}

// acquire returns the current levels, which the caller must release. It returns engine.ErrClosed after close.
func (t *tree) acquire() (*levels, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == nil {
		return nil, engine.ErrClosed
	}
	t.current.users.Add(1)
	return t.current, nil
}

// install stores an edit in the manifest, makes it visible, and removes the files of the replaced tables. It owns the added tables.
// If the manifest cannot be written the tree has failed, since it is unknown which tables the disk lists.
func (t *tree) install(e edit) error {
	t.installing.Lock()
	defer t.installing.Unlock()
	old, err := t.acquire()
	if err != nil {
		return err
	}
	defer old.release()
	next := old.with(e)
	if err = t.failure(); err == nil && len(e.add) > 0 {
		err = t.fs.SyncDir(t.dir) // or a power cut could keep the new manifest and lose the names of its tables
	}
	if err == nil {
		err = writeManifest(t.fs, t.dir, next)
	}
	if err != nil {
		next.release()
		return t.fail(err)
	}
	commit := next.lastCommit()
	t.mu.Lock()
	t.current, t.commit = next, max(t.commit, commit)
	t.mu.Unlock()
	old.release() // for t.current
	for _, removed := range e.remove {
		err = errors.Join(err, removeIfThere(t.fs, removed.path)) // readers keep their mappings
	}
	return err
}

// discard removes tables that were written and not installed.
func (t *tree) discard(tables []*tableFile) (err error) {
	for _, unused := range tables {
		unused.unmap()
		err = errors.Join(err, t.fs.Remove(unused.path))
	}
	return err
}

func (t *tree) lastCommit() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.commit
}

// fail refuses all later writes. It returns the first cause, as an error that matches engine.ErrFailed.
func (t *tree) fail(cause error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failed == nil {
		t.failed = fmt.Errorf("%w: %w", engine.ErrFailed, cause)
	}
	return t.failed
}

func (t *tree) failure() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failed
}

// close must not run beside a write or a compaction.
func (t *tree) close() {
	t.mu.Lock()
	last := t.current
	t.current = nil
	t.mu.Unlock()
	last.release()
	t.builders.Release()
}
