package transfer

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/writeback"
)

const testPartition = 7

// filledEngine is an engine with a partition of about 4 MiB.
func filledEngine(t *testing.T) *writeback.Engine {
	t.Helper()
	tables, err := badgerdb.Open(badgerdb.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	e := writeback.New(tables)
	t.Cleanup(func() { _ = e.Close() })
	v := e.View()
	part, err := storage.OpenPartition(v, testPartition)
	v.Close()
	if err != nil {
		t.Fatal(err)
	}
	b := e.Batch()
	for i := range 64 {
		put := command.Command{Kind: command.KindPut, Key: fmt.Appendf(nil, "k%d", i), Value: make([]byte, 64<<10)}
		if _, err := part.Apply(b, uint64(i+1), 1, command.Append(nil, &put)); err != nil {
			t.Fatal(err)
		}
	}
	if err := part.Flush(b); err != nil {
		t.Fatal(err)
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	return e
}

// A transfer may be abandoned at any moment. The view must stay open until nothing reads it any more.
func TestStreamIsClosedWhileItIsRead(t *testing.T) {
	e := filledEngine(t)
	for _, read := range []int64{0, 1, 100, 300 << 10, 1 << 20} {
		tr := testTransfer(t)
		body, closed := tr.stream(testPartition, e.View())
		if _, err := io.CopyN(io.Discard, body, read); err != nil {
			t.Fatal(err)
		}
		if err := body.Close(); err != nil {
			t.Fatal(err)
		}
		<-closed
	}
}

func TestFile(t *testing.T) {
	e := filledEngine(t)
	s := newDir(t, worker.Normal)
	body, closed := testTransfer(t).stream(testPartition, e.View())
	f, _, err := s.receive(t.Context(), testPartition, body, 0)
	<-closed
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Open(f.Name()); err != nil {
		t.Errorf("open again: %v", err)
	}
	if err := os.Truncate(f.path, 1<<20); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Open(f.Name()); err == nil {
		t.Error("a truncated file opens")
	}
	if err := s.Clear(); err != nil {
		t.Fatal(err)
	}
	if left, err := filepath.Glob(filepath.Join(s.path, "*")); err != nil || len(left) > 0 {
		t.Errorf("left after clear: %v, %v", left, err)
	}
}

// The file of an interrupted installation outlasts Clear, and shows its progress until it is removed.
func TestResumedFile(t *testing.T) {
	before := newDir(t, worker.Normal)
	body, closed := testTransfer(t).stream(testPartition, filledEngine(t).View())
	received, _, err := before.receive(t.Context(), testPartition, body, 0)
	<-closed
	if err != nil {
		t.Fatal(err)
	}
	files := NewDir(before.path, before.usage)
	tr := New(Config{Files: files})
	f := files.Resume(received.Name())
	if err := files.Clear(); err != nil {
		t.Fatal(err)
	}
	r, err := f.Open()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.CopyN(io.Discard, r, 1000); errors.Join(err, r.Close()) != nil {
		t.Fatal(err)
	}
	if c := tr.Copies(); len(c) != 1 || c[0].Partition != testPartition || !c[0].Installing || c[0].Bytes != 1000 || c[0].Total < 4<<20 {
		t.Errorf("while it is installed: %+v", c)
	}
	f.Remove()
	if left, _ := os.ReadDir(files.path); len(left) > 0 || len(tr.Copies()) > 0 {
		t.Errorf("after its removal: files %v, copies %+v", left, tr.Copies())
	}
}

// A stream that breaks leaves no file.
func TestFileOfABrokenStream(t *testing.T) {
	s := newDir(t, worker.Normal)
	r, w := io.Pipe()
	go func() {
		_, _ = w.Write(make([]byte, 1000))
		w.CloseWithError(io.ErrUnexpectedEOF)
	}()
	if _, _, err := s.receive(t.Context(), testPartition, r, 0); err == nil {
		t.Error("received a broken stream")
	}
	if left, err := os.ReadDir(s.path); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}

// A disk that fills up ends the receiving; the metadata group's snapshot is small and needed.
func TestFileOnAFullDisk(t *testing.T) {
	s := newDir(t, worker.Low)
	if _, _, err := s.receive(t.Context(), testPartition, strings.NewReader("x"), 0); !errors.Is(err, diskspace.ErrFull) {
		t.Errorf("received: %v", err)
	}
	if _, _, err := s.receive(t.Context(), ring.MetaPartition, strings.NewReader("x"), 0); err == nil || errors.Is(err, diskspace.ErrFull) {
		t.Errorf("the metadata group's snapshot, damaged: %v", err)
	}
	if left, err := os.ReadDir(s.path); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}

// A node without the space for a snapshot does not ask for one: the other node would keep a view open for every attempt.
func TestNoSnapshotIsRequestedWithoutSpace(t *testing.T) {
	tr := New(Config{Files: newDir(t, worker.Tight)})
	if _, _, err := tr.Fetch(t.Context(), testPartition, 2); !errors.Is(err, diskspace.ErrFull) {
		t.Errorf("got %v, want %v", err, diskspace.ErrFull)
	}
}

func newDir(t *testing.T, usage worker.DiskUsage) *Dir {
	t.Helper()
	return NewDir(t.TempDir(), func() worker.DiskUsage { return usage })
}

// testTransfer waits for its goroutines when the test ends.
func testTransfer(t *testing.T) *Service {
	t.Helper()
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	return New(Config{Go: tasks.Go})
}
