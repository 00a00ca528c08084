package worker_test

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/writeback"
)

// installer is node 2 with a replica of partition 0 at index 20, in a real engine. Nothing repairs it.
type installer struct {
	*testNode
	*badgerdb.Engine
	dir        string
	above      *writeback.Engine
	answers    []*raftpb.Message
	reported   error // the last damage
	salvageErr error // if set, no damaged table is replaced
}

func newInstaller(t *testing.T) *installer {
	t.Helper()
	n := &installer{testNode: newTestNode(t), dir: t.TempDir()}
	n.openDisks()
	var err error
	n.Engine, err = badgerdb.Open(badgerdb.Config{Dir: n.dir, Logger: slog.New(slog.DiscardHandler)})
	n.must(err)
	n.above = writeback.New(n.Engine)
	t.Cleanup(func() { _ = n.above.Close() })
	n.start()
	n.deliverSnapshot("first", 20, 3)
	n.run()
	return n
}

func (n *installer) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *installer) start() {
	n.t.Helper()
	var err error
	n.worker, err = worker.Open(worker.Config{
		Node: 2, Log: n.log, Engine: n.above, Outbox: n, OpenSnapshot: n.openSnapshot, ElectionTicks: 4, HeartbeatTicks: 1,
		Losses: n, OnDamage: func(_ ring.PartitionID, err error) { n.reported = err },
	}, 0)
	n.must(err)
}

// run takes turns until the worker is idle.
func (n *installer) run() {
	n.t.Helper()
	for n.must(n.turn()); n.worker.Busy(); {
		n.must(n.turn())
	}
}

func (n *installer) Send(_ ring.NodeID, _ ring.PartitionID, m *raftpb.Message) bool {
	n.answers = append(n.answers, m)
	return true
}

func (n *installer) Flush() {}

func (n *installer) ForgetLost(keys engine.KeyRange) error {
	defer n.above.ResetCache()
	return n.Engine.ForgetLost(keys)
}

func (n *installer) Salvage() error {
	if n.salvageErr != nil {
		return n.salvageErr
	}
	return n.Engine.Salvage()
}

// addDamagedTables adds values of 30 kB to the partition, and overwrites some bytes in the middle of each table.
func (n *installer) addDamagedTables(values int) (tables int) {
	n.t.Helper()
	for i := range values {
		b := n.above.Batch()
		n.must(errors.Join(b.Set(layout.AppendItemKey(nil, 0, fmt.Appendf(nil, "%05d", i)), make([]byte, engine.MaxValueBytes)), b.Commit()))
	}
	n.must(errors.Join(n.above.Sync(), n.Compact()))
	paths, err := filepath.Glob(filepath.Join(n.dir, "*.sst"))
	n.must(err)
	for _, path := range paths {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		n.must(err)
		info, err := f.Stat()
		n.must(err)
		_, err = f.WriteAt([]byte("rot"), info.Size()/2)
		n.must(errors.Join(err, f.Close()))
	}
	return len(paths)
}

// items counts the keys of clients in the partition.
func (n *installer) items() (count int) {
	n.t.Helper()
	v := n.above.View()
	defer v.Close()
	start, end := layout.BucketRange(0, layout.BucketItem)
	n.must(v.Scan(start, end, true, func(_, _ []byte) (bool, error) { count++; return true, nil }))
	return count
}

// wantGivenUp expects a replica that waits for another copy, and has promised nothing for the last one.
func (n *installer) wantGivenUp() {
	n.t.Helper()
	if !n.worker.Damaged(0) || !errors.Is(n.reported, engine.ErrCorrupt) || n.worker.Installing() > 0 || len(n.snapshots) > 0 {
		n.t.Fatalf("damaged: %t, reported: %v, installing: %d, files: %d", n.worker.Damaged(0), n.reported, n.worker.Installing(), len(n.snapshots))
	}
	for _, m := range n.answers {
		if m.GetType() == raftpb.MsgAppResp && !m.GetReject() && m.GetIndex() > 20 {
			n.t.Fatalf("acknowledged: %v", m)
		}
	}
}

// wantInstalled delivers a snapshot, and expects a healthy replica with only its key.
func (n *installer) wantInstalled() {
	n.t.Helper()
	n.deliverSnapshot("good", 50, 4)
	n.run()
	last := n.answers[len(n.answers)-1]
	if n.worker.Damaged(0) || n.items() != 1 || last.GetIndex() != 50 || last.GetReject() {
		n.t.Fatalf("damaged: %t, %d keys, last answer: %v", n.worker.Damaged(0), n.items(), last)
	}
}

// Every new start of the installation gets further than the one before, so there is no limit to their number.
func TestInstallationOverManyDamagedTables(t *testing.T) {
	n := newInstaller(t)
	if tables := n.addDamagedTables(1500); tables < 11 {
		t.Fatalf("only %d tables", tables)
	}
	n.wantInstalled()
}

func TestInstallationIsGivenUpIfADamagedTableStays(t *testing.T) {
	n := newInstaller(t)
	n.addDamagedTables(20)
	n.salvageErr = syscall.ENOSPC
	n.deliverSnapshot("second", 40, 4)
	n.run()
	n.wantGivenUp()
	n.salvageErr = nil
	n.wantInstalled()
}

// A node starts without waiting for an installation that a crash has interrupted, and needs no other snapshot.
func TestInterruptedInstallationGoesOnAfterTheStart(t *testing.T) {
	n := newInstaller(t)
	n.deliverSnapshot("second", 40, 4)
	n.must(n.turn())
	n.start()
	if n.worker.Installing() != 1 {
		t.Fatal("the start has waited for the installation")
	}
	n.answers = nil
	probe := &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), To: new(uint64(follower)), From: new(uint64(leader)),
		Term: new(uint64(4)), Index: new(uint64(40)), LogTerm: new(uint64(4)),
	}
	for range 2 { // the first one comes during the installation; a rejection would make the leader send another snapshot
		n.worker.Deliver(0, probe)
		n.run()
	}
	if len(n.answers) != 1 || n.answers[0].GetReject() || n.worker.Damaged(0) || n.reported != nil || len(n.snapshots) > 0 {
		t.Errorf("answers: %v, damaged: %t, reported: %v, files: %d", n.answers, n.worker.Damaged(0), n.reported, len(n.snapshots))
	}
}

// The received file is on the disk that has damaged the replica. Another copy helps.
func TestDamagedSnapshotFileDoesNotStopTheNode(t *testing.T) {
	rot.Each(t, testDamagedSnapshotFileDoesNotStopTheNode)
}

func testDamagedSnapshotFileDoesNotStopTheNode(t *testing.T, kind rot.Kind) {
	for _, restart := range []bool{false, true} {
		n := newInstaller(t)
		long := put(0, "k", string(rot.Noise(seed.Rand(t), rot.SectorBytes))) // so that the header is not in the last sector
		md, received := n.snapshotOf(0, "second", long.Data, 40, 4, leader, follower, other)
		n.deliverTo(0, follower, md, received)
		file := n.snapshots["second"]
		kind.Apply(file, len(file)-1)
		if restart {
			n.must(n.turn())
			n.start()
		}
		n.run()
		n.wantGivenUp()
		n.start()
		n.wantGivenUp()
		n.wantInstalled() // while the remains are being deleted
	}
}

// A file that is unreadable from its first byte leaves the replica as it was.
func TestUnreadableSnapshotFileChangesNothing(t *testing.T) {
	rot.Each(t, testUnreadableSnapshotFileChangesNothing)
}

func testUnreadableSnapshotFileChangesNothing(t *testing.T, kind rot.Kind) {
	n := newInstaller(t)
	n.deliverSnapshot("second", 40, 4)
	kind.Apply(n.snapshots["second"], 0)
	n.run()
	if n.worker.Damaged(0) || n.items() != 1 || len(n.snapshots) > 0 {
		t.Fatalf("damaged: %t, %d keys, %d files", n.worker.Damaged(0), n.items(), len(n.snapshots))
	}
	n.wantInstalled()
}

// The file goes at once, and what the installation has left in the engine once there is space to delete it.
func TestInstallationIsGivenUpOnAFullDisk(t *testing.T) {
	n := newInstaller(t)
	n.deliverSnapshot("second", 40, 4)
	n.must(n.turn())
	n.worker.SetDiskUsage(worker.Full, []ring.NodeID{2})
	n.run()
	n.wantGivenUp()
	n.worker.SetDiskUsage(worker.Tight, []ring.NodeID{2})
	if n.run(); n.items() > 0 || !n.worker.Damaged(0) {
		t.Fatalf("%d keys are left; damaged: %t", n.items(), n.worker.Damaged(0))
	}
	n.worker.SetDiskUsage(worker.Normal, nil)
	n.wantInstalled()
}

// Without a leader nobody may be left to give another copy.
func TestRepairWaitsOnAFullDiskWhileNoOtherNodeLeads(t *testing.T) {
	n := newInstaller(t)
	n.start()
	md, file := n.snapshot("copy", 20, 3, leader, follower, other)
	n.must(n.worker.Restore(0, file, layout.Meta{Applied: 20, AppliedTerm: 3, Conf: replica.EncodeConf(md.GetConfState())}))
	n.must(n.turn())
	n.worker.SetDiskUsage(worker.Full, []ring.NodeID{2})
	if n.run(); len(n.snapshots) != 1 || !n.worker.Restoring(0) {
		t.Fatal("the copy is deleted")
	}
	n.worker.Deliver(0, appendFrom(4, 20, 3, 0, 20))
	n.run()
	n.wantGivenUp()
}

// A file system may refuse to delete a file, for example one that copies on write and is full.
func TestInstallationIsGivenUpEvenIfItsFileStays(t *testing.T) {
	n := newInstaller(t)
	n.keepsSnapshots = true
	n.deliverSnapshot("second", 40, 4)
	file := n.snapshots["second"]
	file[len(file)-1]++
	for range 20 {
		n.must(n.turn())
	}
	clear(n.snapshots)
	n.wantGivenUp()
}
