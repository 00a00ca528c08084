package badgerdb

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// tableFile is a table whose file is mapped for reading. It takes no file descriptor.
type tableFile struct {
	*table.Table
	users   atomic.Int32 // the levels that have it; the last one unmaps it
	damaged atomic.Bool  // a merge or Scrub has found a wrong checksum
}

func tablePath(dir string, id uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%06d%s", id, tableSuffix))
}

// openTable maps a table that was checked or has just been written.
func openTable(dir string, id uint64) (*tableFile, error) {
	f, err := os.Open(tablePath(dir, id))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	data, err := syscall.Mmap(int(f.Fd()), 0, int(info.Size()), syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map %s: %w", f.Name(), err)
	}
	// Badger treats a block with a wrong checksum as empty. So it must not verify checksums: Open verifies all blocks, and reads verify
	// values.
	t, err := table.OpenInMemoryTable(data, id, &table.Options{})
	if err != nil {
		return nil, errors.Join(&CorruptError{Path: f.Name(), Reason: "not a table", Err: err}, syscall.Munmap(data))
	}
	return &tableFile{Table: t}, nil
}

func (t *tableFile) release() {
	if t.users.Add(-1) == 0 {
		t.unmap()
	}
}

func (t *tableFile) unmap() { _ = syscall.Munmap(t.Data) } // fails only for an address that is not mapped

func (t *tableFile) firstKey() []byte { return y.ParseKey(t.Smallest()) }
func (t *tableFile) lastKey() []byte  { return y.ParseKey(t.Biggest()) }

// overlaps reports whether the table may have keys in [start, end). A nil end means no upper bound.
func (t *tableFile) overlaps(start, end []byte) bool {
	return bytes.Compare(t.lastKey(), start) >= 0 && (end == nil || bytes.Compare(t.firstKey(), end) < 0)
}

// get returns the newest version of a key up to the one in versioned. hash is that of the key. The value points into the mapping.
func (t *tableFile) get(versioned []byte, hash uint32) (y.ValueStruct, bool) {
	if t.DoesNotHave(hash) {
		return y.ValueStruct{}, false
	}
	it := t.NewIterator(0)
	defer it.Close()
	if it.Seek(versioned); !it.Valid() || !y.SameKey(it.Key(), versioned) {
		return y.ValueStruct{}, false
	}
	found := it.Value()
	found.Version = y.ParseTs(it.Key())
	return found, true
}

func totalBytes(tables []*tableFile) (sum int64) {
	for _, t := range tables {
		sum += t.Size()
	}
	return sum
}
