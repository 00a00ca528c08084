package executor

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// What writes hold in memory is bounded in bytes, from when they are submitted until they are answered; short commands
// are let in all the same.
func TestWritesAreBoundedByBytes(t *testing.T) {
	e := New(Config{Tick: time.Second, StartTime: time.Now()})
	l := e.loop
	write := func(size int) *request {
		r := e.newRequest(0, worker.Write)
		r.Op.Data = make([]byte, size)
		return r
	}
	large := func() *request { return write(1 << 20) }
	var waiting []*request
	for range defaultQueueBytes >> 20 {
		r := large()
		if err := l.submit(&r.Op); err != nil {
			t.Fatalf("after %d MiB: %v", len(waiting), err)
		}
		waiting = append(waiting, r)
	}
	for range 3 {
		if err := l.submit(&large().Op); !errors.Is(err, router.ErrOverloaded) {
			t.Fatalf("beyond the bound: %v", err)
		}
	}
	short := write(shortCommand)
	if err := l.submit(&short.Op); err != nil {
		t.Errorf("a short command: %v", err)
	}
	for _, r := range append(waiting[:2], short) {
		r.Op.Done(&r.Op)
	}
	for i := range 3 {
		if err := l.submit(&large().Op); (err == nil) != (i < 2) {
			t.Errorf("large command %d after two were answered: %v", i, err)
		}
	}
}

// Messages with entries are dropped when too many bytes wait; those that keep groups alive are not.
func TestMessagesAreBoundedByBytes(t *testing.T) {
	l := newLoop(time.Second, time.Now())
	large := wire.RaftMessage{Message: &raftpb.Message{Type: raftpb.MsgApp.Enum(), Entries: []*raftpb.Entry{{Data: make([]byte, 1<<20)}}}}
	for range 3 * defaultQueueBytes >> 20 {
		l.deliver([]wire.RaftMessage{large})
	}
	if got := len(l.in.messages); got != defaultQueueBytes>>20 {
		t.Errorf("%d MiB wait, want %d", got, defaultQueueBytes>>20)
	}
	committed := []*raftpb.Entry{{Data: make([]byte, 4)}} // every heartbeat names an entry
	l.deliver([]wire.RaftMessage{{Message: &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), Entries: committed}}})
	if got := len(l.in.messages); got != defaultQueueBytes>>20+1 {
		t.Error("a heartbeat was dropped")
	}
	var work inbox
	l.take(&work)
	l.deliver([]wire.RaftMessage{large})
	if len(l.in.messages) != 1 {
		t.Error("dropped although nothing waits")
	}
}

// soleLoop returns the loop of a cluster with one node, and its engine.
func soleLoop(t *testing.T) (*loop, *memdb.Engine) {
	t.Helper()
	disk, err := raftlog.Open(memfs.New(), "log", raftlog.Options{ID: 1})
	if err != nil {
		t.Fatal(err)
	}
	engine := memdb.New()
	state, err := meta.Bootstrap("c", 2, 3, meta.Node{UUID: "u", Name: "a", Weight: 1})
	if err == nil {
		err = worker.Bootstrap(disk, engine, state, 1, feature.Newest)
	}
	if err != nil {
		t.Fatal(err)
	}
	l := newLoop(10*time.Hour, time.Now()) // no tick helps
	l.reads = newReads(nil, l)
	l.worker, err = worker.Open(worker.Config{Node: 1, Log: disk, Engine: engine, Outbox: nowhere{}, ElectionTicks: 4, HeartbeatTicks: 1}, 0)
	if err != nil {
		t.Fatal(err)
	}
	return l, engine
}

// In another turn, a replica could take a leadership that its node would never hand over.
func TestNoTurnAfterTheStop(t *testing.T) {
	for range 30 { // a select chooses at random between the stop and the waiting work
		l, _ := soleLoop(t)
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _ = l.run(ctx) }()
		for busy := true; busy; {
			err := l.ask(t.Context(), func(w *worker.Worker) { busy = w.Busy() })
			if err != nil {
				t.Fatal(err)
			}
		}
		l.do(func(*worker.Worker) {
			cancel()
			l.do(func(*worker.Worker) { t.Error("the worker took a turn after the stop") })
		})
		<-l.done
	}
}

// As in Node.Close, the goroutine that stops the loop waits for an answer of the worker. With one free core, it runs when the loop yields.
func TestNoTurnAfterAStopWhileTheLoopYields(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	late := 0
	for range 30 {
		l, _ := soleLoop(t)
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _ = l.run(ctx) }()
		err := l.ask(t.Context(), func(*worker.Worker) {
			l.do(func(*worker.Worker) {}) // work is waiting
		})
		if err != nil {
			t.Fatal(err)
		}
		cancel()
		l.do(func(*worker.Worker) { late++ })
		<-l.done
	}
	if late > 0 {
		t.Errorf("the worker ran work that arrived after the stop in %d of 30 runs", late)
	}
}

// A TTL counts from the arrival of its request, however long the turn before took.
func TestTTLCountsFromArrival(t *testing.T) {
	l, engine := soleLoop(t)
	var now time.Duration // the loop's goroutine's
	l.now = func() time.Duration { return now }
	ctx, cancel := context.WithCancel(t.Context())
	go func() { _ = l.run(ctx) }()
	defer func() { cancel(); <-l.done }()

	written := make(chan error, 1)
	op := &worker.Op{Kind: worker.Write, Done: func(op *worker.Op) { written <- op.Err }, Data: command.Append(nil, &command.Command{
		Kind: command.KindPut, Key: []byte("k"), TTL: 1000,
	})}
	if err := l.ask(t.Context(), func(*worker.Worker) {
		now = time.Hour // so long this turn takes, and at the end of it a request comes
		if err := l.submit(op); err != nil {
			t.Error(err)
		}
	}); err != nil {
		t.Fatal(err)
	}
	if err := <-written; err != nil {
		t.Fatal(err)
	}
	v := engine.View()
	defer v.Close()
	it, err := storage.Get(v, 0, []byte("k"))
	if hour := command.Millis(time.Hour.Milliseconds()); err != nil || it.ExpiresAt < hour+1000 {
		t.Errorf("deadline %d, want at least an hour and a second; %v", it.ExpiresAt, err)
	}
}

// The entries are on disk only, and the worker must apply them after a restart. With a commit index in the log, it reads them as it opens.
func TestUnreadableLogIsADiskFailure(t *testing.T) {
	for _, committed := range []uint64{0, 1} {
		files, engine, options := memfs.New(), memdb.New(), raftlog.Options{ID: 1, SegmentBytes: 4096}
		disk, err := raftlog.Open(files, "log", options)
		if err != nil {
			t.Fatal(err)
		}
		state, err := meta.Bootstrap("c", 1, 3, meta.Node{UUID: "u", Name: "a", Weight: 1})
		if err == nil {
			err = worker.Bootstrap(disk, engine, state, 1, feature.Newest)
		}
		hard, _ := disk.HardState(0)
		hard.Commit = disk.LastIndex(0) + committed
		var b raftlog.Batch
		b.Append(0, []raftlog.Entry{{Index: disk.LastIndex(0) + 1, Term: hard.Term}})
		b.SetHardState(0, hard)
		if err := errors.Join(err, disk.Write(&b, true), disk.Close()); err != nil {
			t.Fatal(err)
		}
		if disk, err = raftlog.Open(files, "log", options); err != nil {
			t.Fatal(err)
		}
		files.Fail = func(op memfs.Op, _ string) error {
			if op == memfs.OpRead {
				return syscall.EIO
			}
			return nil
		}
		l := newLoop(time.Millisecond, time.Now())
		l.reads = newReads(nil, l)
		l.worker, err = worker.Open(worker.Config{Node: 1, Log: disk, Engine: engine, Outbox: nowhere{}, ElectionTicks: 4, HeartbeatTicks: 1}, 0)
		if (err != nil) != (committed > 0) {
			t.Fatalf("%d entries are known as committed: Open returns %v", committed, err)
		}
		if err == nil {
			err = l.run(t.Context())
		}
		if !errors.Is(err, syscall.EIO) || !strings.HasPrefix(err.Error(), "disk failure") || strings.Contains(err.Error(), "\n") {
			t.Errorf("the worker ends with: %v", err)
		}
	}
}

// nowhere is the outbox of a node that is alone.
type nowhere struct{}

func (nowhere) Send(ring.NodeID, ring.PartitionID, *raftpb.Message) bool { return true }
func (nowhere) Flush()                                                   {}
func (nowhere) SendSnapshot(s worker.OutgoingSnapshot)                   { s.View.Close() }
