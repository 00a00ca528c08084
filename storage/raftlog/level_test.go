package raftlog_test

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/storage/raftlog"
)

func TestRaisedLevelIsKept(t *testing.T) {
	fs := newFS()
	l := open(t, fs, small)
	if level := l.Level(); level != 0 {
		t.Fatalf("a new log is at level %d, want 0", level)
	}
	write(t, l, func(b *raftlog.Batch) { b.Append(1, run(1, 1, 3, 10)) })
	for range 2 { // the second changes nothing
		if err := l.Raise(feature.Newest); err != nil {
			t.Fatal(err)
		}
	}
	if n := l.Stats().Segments; n != 2 {
		t.Errorf("%d segments, want 2", n)
	}
	write(t, l, func(b *raftlog.Batch) { b.Append(1, run(4, 1, 3, 10)) })
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if v := segmentVersion(t, fs, 1); v != 1 {
		t.Errorf("segment 1 has format %d, want 1", v)
	}
	if v := segmentVersion(t, fs, 2); v != 1+uint32(feature.Newest) {
		t.Errorf("segment 2 has format %d, want %d", v, 1+feature.Newest)
	}
	l = open(t, fs, small)
	defer l.Close()
	if level := l.Level(); level != feature.Newest {
		t.Errorf("reopened at level %d, want %d", level, feature.Newest)
	}
	if n := len(entries(t, l, 1)); n != 6 {
		t.Errorf("%d entries, want 6", n)
	}
}

func TestNewerLogIsRefused(t *testing.T) {
	fs := newFS()
	if err := open(t, fs, small).Close(); err != nil {
		t.Fatal(err)
	}
	setSegmentVersion(t, fs, 1, 2+uint32(feature.Newest))
	if _, err := raftlog.Open(fs, dir, small); !errors.Is(err, raftlog.ErrVersion) {
		t.Fatalf("got %v, want ErrVersion", err)
	}
}

func header(t *testing.T, fs *memfs.FS, segment int) (raftlog.File, []byte) {
	t.Helper()
	f, err := fs.Open(segmentPath(segment))
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 64)
	if _, err := f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return f, b
}

func segmentVersion(t *testing.T, fs *memfs.FS, segment int) uint32 {
	t.Helper()
	f, b := header(t, fs, segment)
	defer f.Close()
	return binary.LittleEndian.Uint32(b[8:])
}

func setSegmentVersion(t *testing.T, fs *memfs.FS, segment int, version uint32) {
	t.Helper()
	f, b := header(t, fs, segment)
	defer f.Close()
	binary.LittleEndian.PutUint32(b[8:], version)
	binary.LittleEndian.PutUint32(b[56:], crc32.Checksum(b[:56], crc32.MakeTable(crc32.Castagnoli)))
	if _, err := f.WriteAt(b, 0); err != nil {
		t.Fatal(err)
	}
}

func TestCheckLevel(t *testing.T) {
	const old = feature.Oldest - 1
	last := segmentPath(3)
	for _, c := range []struct {
		name   string
		change func(fs *memfs.FS)
		want   error
	}{
		{"raised", func(*memfs.FS) {}, nil},
		{"last segment missing", func(fs *memfs.FS) { _ = fs.Remove(last) }, raftlog.ErrCorrupt},
		{"last header damaged", func(fs *memfs.FS) { fs.Replace(last, append([]byte("x"), fs.Content(last)[1:]...)) }, raftlog.ErrCorrupt},
	} {
		t.Run(c.name, func(t *testing.T) {
			fs := newFS()
			l := open(t, fs, small)
			if err := errors.Join(l.Raise(old), l.Raise(feature.Oldest), l.Close()); err != nil {
				t.Fatal(err)
			}
			c.change(fs)
			if err := raftlog.CheckLevel(fs, dir, feature.Oldest); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

// Wherever a crash interrupts Raise, CheckLevel changes no byte, and tells the level that Open then finds.
func TestCheckLevelAfterACrashInRaise(t *testing.T) {
	const old = feature.Oldest - 1
	found := make(map[feature.Level]bool)
	for seed := range uint64(300) {
		fs := newFS()
		l := open(t, fs, small)
		if err := l.Raise(old); err != nil {
			t.Fatal(err)
		}
		write(t, l, func(b *raftlog.Batch) { b.Append(1, run(1, 1, 3, 10)) })
		left := seed % 15
		fs.Fail = func(memfs.Op, string) error {
			if left == 0 {
				return io.ErrClosedPipe
			}
			left--
			return nil
		}
		_ = l.Raise(feature.Oldest)
		fs.Fail = nil
		fs.Crash(rand.New(rand.NewPCG(seed, 0)))

		before := contents(t, fs)
		err := raftlog.CheckLevel(fs, dir, feature.Oldest)
		if !maps.Equal(contents(t, fs), before) {
			t.Fatalf("seed %d: CheckLevel has changed the files", seed)
		}
		l = open(t, fs, small)
		found[l.Level()] = true
		low, refused := errors.AsType[*raftlog.LevelError](err)
		if l.Level() == old && (!refused || low.Level != old) || l.Level() != old && err != nil {
			t.Fatalf("seed %d: CheckLevel returns %v for a log at level %d", seed, err, l.Level())
		}
		l.Close()
	}
	if len(found) != 2 {
		t.Errorf("the crashes have left the levels %v, want both", found)
	}
}

func contents(t *testing.T, fs *memfs.FS) map[string]string {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	all := make(map[string]string)
	for _, name := range names {
		all[name] = string(fs.Content(filepath.Join(dir, name)))
	}
	return all
}
