package badgerdb

import (
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/raftlog"
)

var manyTablesFlag = flag.Int("tables", 200, "number of tables in TestManyTables; a terabyte has 65536")

// countingFS counts what the engine does with its files, and syncs none.
type countingFS struct {
	fileSystem
	tableReads, manifestWrites, open atomic.Int64 // bytes, bytes, and readers
}

type countedFile struct {
	raftlog.File
	written *atomic.Int64 // or nil
}

func (countedFile) Sync() error { return nil }

func (f countedFile) WriteAt(b []byte, at int64) (int, error) {
	if f.written != nil {
		f.written.Add(int64(len(b)))
	}
	return f.File.WriteAt(b, at)
}

func (fs *countingFS) counted(path string, f raftlog.File) raftlog.File {
	if strings.HasPrefix(filepath.Base(path), manifestName) {
		return countedFile{f, &fs.manifestWrites}
	}
	return countedFile{File: f}
}

func (fs *countingFS) Create(path string) (raftlog.File, error) {
	f, err := fs.fileSystem.Create(path)
	return fs.counted(path, f), err
}

func (fs *countingFS) Open(path string) (raftlog.File, error) {
	f, err := fs.fileSystem.Open(path)
	return fs.counted(path, f), err
}

func (*countingFS) SyncDir(string) error { return nil }

type countedReader struct {
	reader
	fs *countingFS
}

func (fs *countingFS) OpenReader(path string, direct bool) (reader, error) {
	f, err := fs.fileSystem.OpenReader(path, direct)
	if err == nil {
		fs.open.Add(1)
	}
	return countedReader{f, fs}, err
}

func (r countedReader) ReadAt(b []byte, at int64) (int, error) {
	r.fs.tableReads.Add(int64(len(b)))
	return r.reader.ReadAt(b, at)
}

func (r countedReader) Close() error {
	r.fs.open.Add(-1)
	return r.reader.Close()
}

// openLikeANode opens an engine that verifies only its newest table, and starts no merge by itself.
func openLikeANode(t *testing.T, dir string, fs fileSystem) *Engine {
	t.Helper()
	c := quiet(dir)
	c.Salvage, c.CheckBytes = true, 1
	p := policy{tableBytes: 4 << 20, levelZeroTables: 1000, levelZeroBytes: 1 << 30, baseLevelBytes: 1 << 40}
	e, err := open(c, fs, p, func(string) (int64, error) { return 1 << 40, nil })
	must(t, err)
	t.Cleanup(func() { must(t, e.Close()) })
	must(t, e.upgradeAndCompress())
	return e
}

func manyKey(n int) []byte { return fmt.Appendf(nil, "\x00\x01\x10user/%020d", n) }

// addTinyTables gives the last level tables with two keys each, which are their own values.
func addTinyTables(t *testing.T, e *Engine, count int) {
	must(t, e.WriteAll([]engine.Write{{Key: []byte("\x00\x00"), Deleted: true}}))
	added := edit{level: lastLevel}
	for n := range count {
		b := e.tree.newBuilder()
		for _, key := range [][]byte{manyKey(2 * n), manyKey(2*n + 1)} {
			b.add(y.KeyWithTs(key, 1), y.ValueStruct{Value: appendWithChecksum(nil, key, key)})
		}
		table, err := b.write()
		b.close()
		must(t, err)
		added.add = append(added.add, table)
	}
	must(t, e.tree.install(added))
}

// cpuOf returns the processor time of one of n calls.
func cpuOf(n int, fn func(i int)) time.Duration {
	runtime.GC()
	before := process.OwnCPU()
	for i := range n {
		fn(i)
	}
	return (process.OwnCPU() - before) / time.Duration(n)
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the second one empties the pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestManyTables checks counts that must not depend on the number of tables, and logs processor times.
func TestManyTables(t *testing.T) {
	const openLimit, edits = 16, 20
	count, dir, fs := *manyTablesFlag, t.TempDir(), &countingFS{fileSystem: newOSFS()}
	e := openLikeANode(t, dir, fs)
	addTinyTables(t, e, count)
	must(t, e.Close())

	fs.tableReads.Store(0)
	heap := liveHeap()
	start := cpuOf(1, func(int) { e = openLikeANode(t, dir, fs) })
	if heap = liveHeap() - heap; fs.tableReads.Load() > 4*alignment {
		t.Errorf("Open has read %d bytes of tables", fs.tableReads.Load())
	}
	e.Started()
	e.tree.files.limit = openLimit

	rng := seed.Rand(t)
	v := e.View()
	get := cpuOf(count, func(int) {
		key := manyKey(rng.IntN(2 * count))
		if got, err := v.Get(key); string(got) != string(key) || fs.open.Load() > openLimit {
			t.Fatalf("get %q: %q, %v; %d files are open", key, got, err, fs.open.Load())
		}
	})
	scan := cpuOf(count, func(int) {
		must(t, v.Scan(manyKey(rng.IntN(2*count)), nil, false, func(_, _ []byte) (bool, error) { return false, nil }))
	})
	expectAllOfMany(t, v, 2*count)
	v.Close()

	commit := func(int) {
		key := manyKey(rng.IntN(2 * count))
		must(t, e.WriteAll([]engine.Write{{Key: key, Value: key}}))
	}
	e.compactor.merging.Lock()
	defer e.compactor.merging.Unlock()
	commit(0) // the first one rewrites the manifest
	fs.manifestWrites.Store(0)
	committing := cpuOf(edits, commit)
	merging := cpuOf(edits, func(int) {
		zero := e.tree.current.tables[0]
		must(t, newMerger(e.tree, lastLevel, zero[len(zero)-1]).run())
	})
	if written := fs.manifestWrites.Load() / (2 * edits); written > 512 {
		t.Errorf("a commit or merge writes %d bytes of the manifest", written)
	}
	t.Logf("%d tables: start %v, heap %d KiB, get %v, short scan %v, commit %v, merge %v", count, start, heap>>10, get, scan, committing, merging)
}

// expectAllOfMany scans in both directions, and so over many parts.
func expectAllOfMany(t *testing.T, v engine.View, keys int) {
	next, step := 0, 1
	visit := func(key, _ []byte) (bool, error) {
		if string(key) != string(manyKey(next)) {
			return false, fmt.Errorf("%q in place of key %d", key, next)
		}
		next += step
		return true, nil
	}
	if err := v.Scan(nil, nil, false, visit); err != nil || next != keys {
		t.Fatalf("forwards: %d of %d keys, %v", next, keys, err)
	}
	next, step = keys-1, -1
	if err := v.ScanReverse(nil, nil, visit); err != nil || next != -1 {
		t.Fatalf("in reverse: %d keys are left, %v", next+1, err)
	}
}

// A scan keeps the files that it holds, although a merge has replaced them and they are not open.
func TestReplacedTableStaysForItsScan(t *testing.T) {
	e := openLikeANode(t, t.TempDir(), &countingFS{fileSystem: newOSFS()})
	e.Started()
	addTinyTables(t, e, 4)
	e.tree.files.limit = 0
	last, v, keys := e.tables()[4], e.View(), 0
	defer v.Close()
	must(t, v.Scan(manyKey(0), nil, false, func(_, _ []byte) (bool, error) {
		if keys++; keys > 1 {
			return true, nil
		}
		return true, errors.Join(e.WriteAll([]engine.Write{{Key: manyKey(7), Value: []byte("new")}}), e.Compact())
	}))
	if _, err := e.fs.ReadFile(last.path); keys != 8 || !last.retired.Load() || !errors.Is(err, syscall.ENOENT) {
		t.Errorf("%d keys; replaced: %t; the file afterwards: %v", keys, last.retired.Load(), err)
	}
}

// scarceFiles lets one table be open at a time.
type scarceFiles struct{ *countingFS }

func (fs scarceFiles) OpenReader(path string, direct bool) (reader, error) {
	if fs.open.Load() > 0 {
		return nil, syscall.EMFILE
	}
	return fs.countingFS.OpenReader(path, direct)
}

func TestLackOfDescriptorsIsNoDamage(t *testing.T) {
	fs := &countingFS{fileSystem: newOSFS()}
	e := openLikeANode(t, t.TempDir(), scarceFiles{fs})
	addTinyTables(t, e, 4)
	v := e.View()
	defer v.Close()
	expectAllOfMany(t, v, 8)
	fs.open.Add(1)
	if _, err := v.Get(manyKey(5)); !errors.Is(err, syscall.EMFILE) || errors.Is(err, engine.ErrCorrupt) || len(e.DamageFound()) > 0 {
		t.Errorf("%v; %d reports of damage", err, len(e.DamageFound()))
	}
}
