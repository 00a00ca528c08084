package badgerdb

import (
	"cmp"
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
	*store
	aside    string           // Config.Aside
	lastID   atomic.Uint64    // of a table
	builders *z.AllocatorPool // memory of two builders: the writer's and the compactor's
	buffers  sync.Pool        // of *[]byte, for the contents of files

	upgraded     atomic.Bool // see Engine.Raise
	narrow       atomic.Bool // see format
	compressFrom int64       // compressFromBytes, but for tests
	// salvageForRead, unless it is nil, replaces the damaged tables when a read has met one; see starting.go.
	salvageForRead atomic.Pointer[func() error]

	installing sync.Mutex // held from reading current to replacing it; guards manifest; locked before mu
	manifest   *manifestWriter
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
func newEmptyTree(files *dirFiles, c Config, f format) (*tree, error) {
	lost, err := readLosses(files.fs, files.dir)
	if err != nil {
		return nil, err
	}
	t := &tree{
		store: newStore(files.fs, c), aside: c.Aside, builders: z.NewAllocatorPool(2),
		compressFrom: cmp.Or(c.Thresholds.CompressBytes, compressFromBytes),
		manifest:     newManifestWriter(files.fs, files.dir),
		current:      newLevels([lastLevel + 1][]*tableFile{}), views: make(map[uint64]int), losses: lost, era: new(era),
	}
	t.allow(f)
	t.lastID.Store(slices.Max(append(files.tables, 0)))
	return t, nil
}

// openTree opens the tables in the manifest of a checked directory. It removes the others, which a crash has left.
func openTree(fs fileSystem, c Config, found contents) (*tree, error) {
	files, err := listFiles(fs, c.Dir)
	if err != nil {
		return nil, err
	}
	if !files.manifest {
		if err := newManifestWriter(fs, c.Dir).rewrite(&levels{}, format{}); err != nil {
			return nil, err
		}
	}
	m, err := readManifest(fs, c.Dir, state{format: found.format}) // a replay of logs may have added tables
	if err != nil {
		return nil, err
	}
	t, err := newEmptyTree(files, c, found.format)
	if err != nil {
		return nil, err
	}
	var tables [lastLevel + 1][]*tableFile
	for _, id := range files.tables {
		l, ok := m.listed[id]
		if !ok {
			err = errors.Join(err, fs.Remove(tablePath(c.Dir, id)))
			continue
		}
		l.summary = found.tables[id].summary
		table := t.newTable(id, l)
		if !table.complete() {
			err = errors.Join(err, table.load())
		}
		tables[l.level] = append(tables[l.level], table)
	}
	t.current = newLevels(tables)
	if err != nil {
		t.close()
		return nil, err
	}
	t.commit = t.current.commit
	t.files.noteSize(t.current)
	return t, nil
}

func (t *tree) format() format { return format{upgraded: t.upgraded.Load(), narrow: t.narrow.Load()} }

// allow lets the tree write a format, which the state file must name already.
func (t *tree) allow(f format) {
	t.upgraded.CompareAndSwap(false, f.upgraded)
	t.narrow.CompareAndSwap(false, f.narrow)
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

// install stores an edit in the manifest and makes it visible. It owns the added tables. The files of the replaced ones are removed when
// their last readers have ended. If the manifest cannot be written the tree has failed, since it is unknown which tables the disk lists.
func (t *tree) install(e edit) error {
	old, err := t.replaceLevels(e)
	old.release()
	return err
}

// replaceLevels returns the levels that were current, or nil.
func (t *tree) replaceLevels(e edit) (*levels, error) {
	t.installing.Lock()
	defer t.installing.Unlock()
	old, err := t.acquire()
	if err != nil {
		return nil, err
	}
	defer old.release()
	if slices.ContainsFunc(e.remove, func(table *tableFile) bool { return table.retired.Load() }) {
		panic("badgerdb: a table is replaced twice")
	}
	next := old.with(e)
	if err = t.failure(); err == nil && len(e.add) > 0 {
		err = t.fs.SyncDir(t.dir) // or a power cut could keep the new manifest and lose the names of its tables
	}
	if err == nil {
		err = t.manifest.write(e, next, t.format())
	}
	if err != nil {
		return nil, t.fail(err) // nothing has read the added tables, so they hold nothing
	}
	for _, table := range e.add {
		table.level = e.level
		if table.compressed {
			t.files.observe(TableCompressed)
		}
		if e.level > 0 && e.level < lastLevel {
			t.files.observe(TableOnMiddleLevel)
		}
	}
	for _, table := range e.remove {
		if !slices.Contains(e.add, table) {
			table.retired.Store(true)
			old.ends = append(old.ends, table)
		}
	}
	t.files.noteSize(next)
	old.next = next
	next.users.Add(1)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current, t.commit = next, max(t.commit, next.commit)
	return old, nil
}

// discard removes tables that were written and not installed.
func (t *tree) discard(tables []*tableFile) (err error) {
	for _, unused := range tables {
		unused.release()
		err = errors.Join(err, t.removeTable(unused.path))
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
	t.installing.Lock() // Scrub may be writing files
	defer t.installing.Unlock()
	t.recording.Lock()
	defer t.recording.Unlock()
	t.mu.Lock()
	last := t.current
	t.current = nil
	t.mu.Unlock()
	last.ends = last.all()
	last.release()
	t.builders.Release()
}
