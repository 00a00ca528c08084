package badgerdb

import (
	"cmp"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/storage/disk"
)

// Open tables get an eighth of the files that the process may open, and single reads a sixteenth, up to these limits. Clients get half.
const (
	maxOpenTables = 4096
	// maxReads limits the reads at once. Each one that waits for the disk takes a thread.
	maxReads = 256
)

// openFiles keeps the files of some tables open. Its methods may be called from any goroutine.
type openFiles struct {
	fs    fileSystem
	limit int
	reads chan struct{} // holds a token for each running call of use
	cold  coldness
	small atomic.Bool // see noteSize

	mappedBytes int64       // maxMappedBytes, but for tests
	observe     func(Event) // for tests

	mu     sync.Mutex // guards tables; while it is held, tableFile.fileMu is only tried
	tables map[*tableFile]struct{}
}

func newOpenFiles(fs fileSystem, low Thresholds, observe func(Event)) *openFiles {
	if observe == nil {
		observe = func(Event) {}
	}
	files := disk.MaxFiles()
	return &openFiles{
		fs: fs, limit: cmp.Or(low.OpenTables, min(files/8, maxOpenTables)),
		reads: make(chan struct{}, min(files/16+1, maxReads)), tables: make(map[*tableFile]struct{}),
		cold: coldness{start: time.Now()}, mappedBytes: cmp.Or(low.MappedBytes, maxMappedBytes), observe: observe,
	}
}

// use calls fn with the open file of a table.
func (o *openFiles) use(t *tableFile, fn func(f reader) error) error {
	o.reads <- struct{}{}
	defer func() { <-o.reads }()
	t.fileMu.RLock()
	if t.file != nil {
		defer t.fileMu.RUnlock()
		return fn(t.file)
	}
	t.fileMu.RUnlock()
	f, err := o.fs.OpenReader(t.path, false)
	for (errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)) && o.closeOne() {
		f, err = o.fs.OpenReader(t.path, false)
	}
	if err != nil {
		return asDamage(t.path, 0, err)
	}
	if o.small.Load() {
		f = o.withMapping(f, t.size())
	}
	defer o.keep(t, f)
	return fn(f)
}

// keep gives a table its open file, or closes that.
func (o *openFiles) keep(t *tableFile, f reader) {
	o.mu.Lock()
	var unused reader
	if len(o.tables) >= o.limit {
		unused = o.takeOne()
	}
	if _, has := o.tables[t]; !has && len(o.tables) < o.limit && t.fileMu.TryLock() {
		t.file, f, o.tables[t] = f, nil, struct{}{}
		t.fileMu.Unlock()
	}
	o.mu.Unlock()
	if unused != nil {
		o.observe(TableEvicted)
	}
	closeReader(unused)
	closeReader(f)
}

// takeOne takes the file from a random table that no read uses, if there is one. The caller must hold mu.
func (o *openFiles) takeOne() (f reader) {
	for t := range o.tables {
		if t.fileMu.TryLock() {
			f, t.file = t.file, nil
			t.fileMu.Unlock()
			delete(o.tables, t)
			break
		}
	}
	return f
}

func (o *openFiles) closeOne() bool {
	o.mu.Lock()
	f := o.takeOne()
	o.mu.Unlock()
	closeReader(f)
	return f != nil
}

func (o *openFiles) has(t *tableFile) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, has := o.tables[t]
	return has
}

// close closes the file of a table that nobody reads any more.
func (o *openFiles) close(t *tableFile) {
	o.mu.Lock()
	f := t.file
	t.file = nil
	delete(o.tables, t)
	o.mu.Unlock()
	closeReader(f)
}

func closeReader(f reader) {
	if f != nil {
		_ = f.Close() // nothing was written
	}
}

// readAt fills dst. A file that ends before is damaged.
func readAt(f reader, path string, dst []byte, at int) error {
	for len(dst) > 0 {
		n, err := f.ReadAt(dst, int64(at))
		switch dst, at = dst[n:], at+n; {
		case len(dst) == 0:
		case err != nil && !errors.Is(err, io.EOF):
			return asDamage(path, at, err)
		case n == 0:
			return corrupt(path, int64(at), "the file is truncated")
		}
	}
	return nil
}
