package badgerdb

import (
	"bytes"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/storage/jobs"
)

// summary is what the engine knows of a table without reading it.
type summary struct {
	smallest, biggest []byte // keys with their versions
	maxVersion        uint64
	fileBytes         int64
	plainBytes        int64 // what fileBytes would be without compression
	staleBytes        int   // of deletions and overwritten versions, without compression
	keys              int   // number of entries
	compressed        bool
	prefixes          prefixes // may be unknown also if the summary is complete
}

// complete reports whether all fields are known. Otherwise the table has not been read yet, or is damaged.
func (s *summary) complete() bool { return s.biggest != nil }

// tableFile is a table: a file, or a private copy of one. The bytes of a file may change or become unreadable at any time. So callers
// verify what read has copied.
type tableFile struct {
	id   uint64
	path string
	summary
	level int    // tree.installing guards it
	store *store // nil for a private copy
	data  []byte // of a private copy
	// merged says that a merge of this process has written the table, so its staleBytes count all tombstones and hidden versions.
	merged bool

	indexing sync.Mutex  // held while index is loaded
	indexed  atomic.Bool // index is valid, and changes no more
	index    index

	fileMu sync.RWMutex // guards file, and is held for reading while that is used
	file   reader       // nil unless store.files keeps it open

	users   atomic.Int32 // the tree, and the scans that have it
	retired atomic.Bool  // the manifest lists it no more; the last user removes the file
	damaged atomic.Bool  // see markDamaged

	garbage estimate
}

// store is what the tables of a directory share.
type store struct {
	fs          fileSystem
	dir         string
	logger      *slog.Logger
	board       *jobs.Board
	files       *openFiles
	pages       *indexCache
	streak      streak
	cursors     sync.Pool     // of *cursor
	damageFound chan struct{} // holds a token after a read or a merge has met a damaged table
	unremoved   sync.Map      // its keys are the paths for which removeTable has failed

	backgroundBytes atomic.Int64 // see Engine.BackgroundBytes
	pageCacheProbed sync.Once
}

func newStore(fs fileSystem, c Config) *store {
	return &store{
		fs: fs, dir: c.Dir, logger: c.logger(), board: c.Jobs, files: newOpenFiles(fs, c.Thresholds, c.OnEvent),
		pages:       newIndexCache(c.IndexBytes),
		damageFound: make(chan struct{}, 1),
	}
}

func tablePath(dir string, id uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%06d%s", id, tableSuffix))
}

// newTable returns a table without reading it. The caller must release it.
func (s *store) newTable(id uint64, l listing) *tableFile {
	t := &tableFile{id: id, path: tablePath(s.dir, id), summary: l.summary, level: l.level, store: s}
	t.users.Store(1)
	return t
}

// writtenTable is newTable for a file that has just been written with these contents.
func (s *store) writtenTable(id uint64, contents []byte) (*tableFile, error) {
	private := privateTable(tablePath(s.dir, id), contents)
	if err := private.load(); err != nil {
		return nil, err
	}
	t := s.newTable(id, listing{summary: private.summary})
	t.setIndex(private)
	return t, nil
}

func privateTable(path string, contents []byte) *tableFile {
	return &tableFile{path: path, data: contents, summary: summary{fileBytes: int64(len(contents))}}
}

// load completes the summary from the index and the last block. No other goroutine may use the table.
func (t *tableFile) load() (err error) {
	if t.store != nil {
		err = t.store.files.use(t, func(f reader) (err error) {
			t.fileBytes, err = f.Size()
			return err
		})
	}
	if err != nil {
		return err
	}
	if err := t.loadIndex(); err != nil {
		return err
	}
	c := newCursor([]*tableFile{t}, true, &err)
	defer c.release()
	if c.Rewind(); c.Valid() {
		t.biggest = bytes.Clone(c.Key())
	}
	return err
}

// read copies bytes of the table to dst. In the background it leaves the page cache as it is.
func (t *tableFile) read(dst []byte, at int, background bool) error {
	if t.store == nil {
		copy(dst, t.data[at:][:len(dst)])
		return nil
	}
	return t.store.files.use(t, func(f reader) error {
		if background {
			t.store.backgroundBytes.Add(int64((at%alignment + len(dst) + alignment - 1) / alignment * alignment))
			t.store.probePageCache(f)
			return readInBackground(f, t.path, dst, at)
		}
		return readAt(f, t.path, dst, at)
	})
}

func (t *tableFile) verifyBlocks() (err error) {
	c := newCursor([]*tableFile{t}, false, &err)
	defer c.release()
	for n := 0; n < t.index.blocks && err == nil; n++ {
		c.loadBlock(0, n)
	}
	return err
}

// expect returns an error if an intact index is that of another table.
func (t *tableFile) expect(found *summary) error {
	if t.complete() && (found.maxVersion != t.maxVersion || !bytes.Equal(found.smallest, t.smallest)) {
		return corrupt(t.path, 0, "the file is not the table that the manifest describes")
	}
	return nil
}

// usable returns an error if the table is marked as damaged.
func (t *tableFile) usable() error {
	if t.damaged.Load() {
		return corrupt(t.path, 0, "the table was found damaged and is not replaced yet")
	}
	return nil
}

// markDamaged has Salvage replace the table, and tells the owner of the engine.
func (t *tableFile) markDamaged() {
	if t.damaged.Store(true); t.store == nil {
		return
	}
	select {
	case t.store.damageFound <- struct{}{}:
	default:
	}
}

// tryHold adds a user, unless the last one has released the table.
func (t *tableFile) tryHold() bool {
	for n := t.users.Load(); n > 0; n = t.users.Load() {
		if t.users.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}

func (t *tableFile) release() {
	if t.users.Add(-1) > 0 {
		return
	}
	t.store.files.close(t)
	t.store.pages.drop(t.id, len(t.index.sums))
	if !t.retired.Load() {
		return
	}
	err := t.store.removeTable(t.path)
	if err != nil {
		t.store.logger.Warn("a replaced table could not be removed; the next start removes it", "err", err)
	}
	t.store.board.Report(jobs.TableRemoval, err)
}

// removeTable removes the file of a table that nobody uses. If that fails, removeAgain repeats it.
func (s *store) removeTable(path string) error {
	err := removeIfThere(s.fs, path)
	if err != nil {
		s.unremoved.Store(path, nil)
	}
	return err
}

// removeAgain repeats the removals of tables that have failed, until one fails again.
func (s *store) removeAgain() error {
	for path := range s.unremoved.Range {
		if err := removeIfThere(s.fs, path.(string)); err != nil {
			return err
		}
		s.unremoved.Delete(path)
	}
	return nil
}

func (t *tableFile) size() int64      { return t.fileBytes }
func (t *tableFile) firstKey() []byte { return y.ParseKey(t.smallest) }
func (t *tableFile) lastKey() []byte  { return y.ParseKey(t.biggest) }

// overlaps reports whether the table may have keys in [start, end). A nil end means no upper bound.
func (t *tableFile) overlaps(start, end []byte) bool {
	return bytes.Compare(t.lastKey(), start) >= 0 && (end == nil || bytes.Compare(t.firstKey(), end) < 0)
}

func totalBytes(tables []*tableFile) (sum int64) {
	for _, t := range tables {
		sum += t.size()
	}
	return sum
}
