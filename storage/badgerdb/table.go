package badgerdb

import (
	"bytes"
	"fmt"
	"path/filepath"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4/y"
)

// tableFile is a table whose file is mapped for reading. It takes no file descriptor.
type tableFile struct {
	id   uint64
	path string
	// data is the file. Its bytes may change or become unreadable at any time. So only read touches them, and callers verify their copy.
	data  []byte
	index index

	smallest, biggest []byte // keys with their versions
	maxVersion        uint64
	staleBytes        int // of deletions and overwritten versions

	users       atomic.Int32    // the levels that have it; the last one unmaps it
	damaged     atomic.Bool     // see markDamaged
	damageFound chan<- struct{} // of the tree; nil for a private copy
	cursors     *sync.Pool      // likewise
	fs          fileSystem      // likewise
}

func tablePath(dir string, id uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%06d%s", id, tableSuffix))
}

// newTable returns a table of the tree without contents.
func (t *tree) newTable(id uint64) *tableFile {
	return &tableFile{id: id, path: tablePath(t.dir, id), damageFound: t.damageFound, cursors: &t.cursors, fs: t.fs}
}

// openTable maps a table. written is the contents of a file that has just been written, or nil.
func (t *tree) openTable(id uint64, written []byte) (*tableFile, error) {
	table := t.newTable(id)
	mapped, err := t.fs.Map(table.path)
	if err != nil {
		return nil, err
	}
	if table.data = written; written == nil {
		table.data = mapped
	}
	if err := table.load(); err != nil {
		t.fs.Unmap(mapped)
		return nil, err
	}
	table.data = mapped
	return table, nil
}

// load reads the index and the last key from t.data.
func (t *tableFile) load() (err error) {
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

// read copies bytes of the file to dst. The kernel answers an access to a page that it cannot read, or that is no longer in the file, with
// SIGBUS.
func (t *tableFile) read(dst []byte, at int) (err error) {
	old := debug.SetPanicOnFault(true)
	defer func() {
		if debug.SetPanicOnFault(old); recover() != nil {
			err = corrupt(t.path, int64(at), "the disk cannot read this part, or the file is truncated")
		}
	}()
	copy(dst, t.data[at:at+len(dst)])
	return nil
}

// verify checks all checksums of t.data.
func (t *tableFile) verify() error {
	again := &tableFile{path: t.path, data: t.data}
	if err := again.loadIndex(); err != nil {
		return err
	}
	return again.verifyBlocks()
}

func (t *tableFile) verifyBlocks() (err error) {
	c := newCursor([]*tableFile{t}, false, &err)
	defer c.release()
	for n := 0; n < t.index.blocks && err == nil; n++ {
		c.loadBlock(0, n)
	}
	return err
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
	t.damaged.Store(true)
	select {
	case t.damageFound <- struct{}{}:
	default:
	}
}

func (t *tableFile) release() {
	if t.users.Add(-1) == 0 {
		t.unmap()
	}
}

func (t *tableFile) unmap() { t.fs.Unmap(t.data) }

func (t *tableFile) size() int64      { return int64(len(t.data)) }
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
