package worker_test

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/storage/raftlog"
	"github.com/ringkv/ringkv/storage/snapshot"
)

var errDisk = errors.New("disk broke")

const dir = "log"

// testNode is a worker with disks in memory. Its messages are collected in sent.
type testNode struct {
	t                testing.TB
	fs               *memfs.FS
	disk             *memdb.Disk
	failAfter        int         // number of syncs and commits before the disks fail; -1: never
	fault            memdb.Fault // result of the failing commit or engine sync
	rng              *rand.Rand  // decides what a power loss deletes
	keepEntries      uint64      // worker.Config.KeepEntries
	logBytes         int64       // worker.Config.LogBytes
	copyEntries      uint64      // worker.Config.CopyEntries
	segmentBytes     int64       // of the log; default 64 KiB
	snapshots        map[string][]byte
	keepsSnapshots   bool          // deleting their files fails
	batchDelay       time.Duration // worker.Config.BatchDelay
	diskRoom         func() int64  // worker.Config.DiskRoom
	groupCommitDelay time.Duration // worker.Config.GroupCommitDelay
	dropMessages     bool          // the outbox drops everything
	ignoreMeta       bool          // messages of the metadata group are not collected
	electionTicks    int           // worker.Config.ElectionTicks
	unindexed        replica.ID    // the follower that lacks an index in deliverToFollowers

	log     *raftlog.Log
	logRead int64 // bytes read from the segments that the log has created
	engine  *memdb.Engine
	worker  *worker.Worker
	checker *stateChecker
	now     time.Duration

	queued  []*raftpb.Message
	sent    []*raftpb.Message
	offered []worker.OutgoingSnapshot

	wrapEngine func(engine.Engine) engine.Engine // optional wrapper around engine
	onInDoubt  func(ring.PartitionID, command.InDoubtTxn)
	onCheck    func(ring.PartitionID, uint64)
	losses     worker.Losses
}

func newTestNode(t testing.TB) *testNode {
	return &testNode{t: t, fs: memfs.New(), disk: memdb.NewDisk(), snapshots: make(map[string][]byte), failAfter: -1, electionTicks: 4, rng: rand.New(rand.NewPCG(1, 2))}
}

// meteredFS counts the bytes that are read from new files.
type meteredFS struct {
	raftlog.FS
	read *int64
}

type meteredFile struct {
	raftlog.File
	read *int64
}

func (m meteredFS) Create(path string) (raftlog.File, error) {
	f, err := m.FS.Create(path)
	return meteredFile{f, m.read}, err
}

func (f meteredFile) ReadAt(b []byte, at int64) (int, error) {
	*f.read += int64(len(b))
	return f.File.ReadAt(b, at)
}

// worstCase is a random source for a power loss that deletes everything it may.
type worstCase struct{}

func (worstCase) Uint64() uint64 { return 1 << 35 } // rand rejects 0 for ever if the bound is no power of two

// bootstrap makes the node the only one of a new cluster with two partitions.
func (m *testNode) bootstrap() {
	m.t.Helper()
	m.openDisks()
	s, err := meta.Bootstrap("c", 2, 3, meta.Node{UUID: "u", Name: "a", Weight: 1})
	if err == nil {
		err = worker.Bootstrap(m.log, m.engine, s, 1, feature.Newest)
	}
	if err != nil {
		m.t.Fatal(err)
	}
}

// diskFails counts a sync or commit, and reports whether it fails.
func (m *testNode) diskFails() bool {
	if m.failAfter > 0 {
		m.failAfter--
		return false
	}
	return m.failAfter == 0
}

func (m *testNode) openDisks() {
	m.t.Helper()
	var err error
	m.failAfter = -1
	m.fs.Fail = func(op memfs.Op, _ string) error {
		if op == memfs.OpSync && m.diskFails() {
			return errDisk
		}
		return nil
	}
	fault := func() memdb.Fault {
		if m.diskFails() {
			return m.fault
		}
		return memdb.FaultNone
	}
	if m.log, err = raftlog.Open(meteredFS{m.fs, &m.logRead}, dir, raftlog.Options{SegmentBytes: cmp.Or(m.segmentBytes, 64<<10), ID: 1}); err != nil {
		m.t.Fatal(err)
	}
	if err := m.log.Raise(feature.Oldest); err != nil {
		m.t.Fatal(err)
	}
	if m.engine, err = m.disk.Open(memdb.Options{OnCommit: func(uint64) memdb.Fault { return fault() }, OnSync: fault}); err != nil {
		m.t.Fatal(err)
	}
}

func (m *testNode) open() {
	m.t.Helper()
	if err := m.tryOpen(1); err != nil {
		m.t.Fatal(err)
	}
}

func (m *testNode) tryOpen(id ring.NodeID) (err error) {
	m.checker = newStateChecker(m)
	engine := engine.Engine(checkedEngine{m.engine, m.checker})
	if m.wrapEngine != nil {
		engine = m.wrapEngine(engine)
	}
	m.worker, err = worker.Open(worker.Config{
		Node: id, Log: m.log, Engine: engine, Outbox: m, OpenSnapshot: m.openSnapshot, ElectionTicks: m.electionTicks, HeartbeatTicks: 1, KeepEntries: m.keepEntries, LogBytes: m.logBytes,
		OnInDoubt: m.onInDoubt, OnCheck: m.onCheck, BatchDelay: m.batchDelay, GroupCommitDelay: m.groupCommitDelay, States: m.checker,
		Losses: m.losses, CopyEntries: m.copyEntries, DiskRoom: m.diskRoom,
	}, m.now)
	return err
}

// powerCut deletes what is not synced, and opens the disks again.
func (m *testNode) powerCut() {
	m.fs.Crash(m.rng)
	m.disk.Crash(m.rng)
	m.queued, m.sent = nil, nil
	m.openDisks()
}

// Send, Flush and SendSnapshot are the worker's Outbox.
func (m *testNode) Send(_ ring.NodeID, p ring.PartitionID, msg *raftpb.Message) bool {
	m.checker.checkMessage(p, msg)
	if m.dropMessages {
		return false
	}
	if !m.ignoreMeta || p != ring.MetaPartition {
		m.queued = append(m.queued, msg)
	}
	return true
}

func (m *testNode) Flush() {
	m.sent = append(m.sent, m.queued...)
	m.queued = nil
}

func (m *testNode) SendSnapshot(s worker.OutgoingSnapshot) {
	m.checker.checkMessage(s.Group, s.Message)
	m.offered = append(m.offered, s)
	s.View.Close()
}

func (m *testNode) turn() error { return m.worker.Turn(m.now) }

// settle takes turns until the worker is idle.
func (m *testNode) settle() {
	m.t.Helper()
	for range 100 {
		if err := m.turn(); err != nil {
			m.t.Fatal(err)
		}
		if !m.worker.Busy() {
			m.checker.checkIdle()
			return
		}
	}
	m.t.Fatal("still busy after 100 turns")
}

// ask submits a request. Reads get the term of the present leadership.
func (m *testNode) ask(op *worker.Op) *answer {
	a := &answer{op: op}
	op.Done = func(op *worker.Op) { a.times, a.err = a.times+1, op.Err }
	m.checker.confirmRead(op)
	m.worker.Submit(op)
	return a
}

type answer struct {
	op    *worker.Op
	times int
	err   error
}

func (a *answer) want(t testing.TB, err error) {
	t.Helper()
	if a.times != 1 || !errors.Is(a.err, err) {
		t.Fatalf("answered %d times, last with %v; want once with %v", a.times, a.err, err)
	}
}

func put(p ring.PartitionID, key, value string) *worker.Op {
	c := command.Command{Kind: command.KindPut, Key: []byte(key), Value: []byte(value)}
	return &worker.Op{Group: p, Kind: worker.Write, Data: command.Append(nil, &c)}
}

func (m *testNode) get(p ring.PartitionID, key string) string {
	m.t.Helper()
	v := m.engine.View()
	defer v.Close()
	it, err := storage.Get(v, p, []byte(key))
	if err != nil {
		m.t.Fatalf("get %s: %v", key, err)
	}
	return string(it.Value)
}

// snapshotFile is a received snapshot.
type snapshotFile struct {
	m    *testNode
	name string
}

func (s snapshotFile) Name() string { return s.name }

func (snapshotFile) OnlyCopy() bool { return false }

func (s snapshotFile) Remove() {
	if !s.m.keepsSnapshots {
		delete(s.m.snapshots, s.name)
	}
}

func (s snapshotFile) Open() (io.ReadCloser, error) {
	b, ok := s.m.snapshots[s.name]
	if !ok {
		return nil, errors.New("no such snapshot")
	}
	return io.NopCloser(bytes.NewReader(b)), nil
}

func (m *testNode) openSnapshot(name string) (worker.SnapshotFile, error) {
	if _, ok := m.snapshots[name]; !ok {
		return nil, errors.New("no such snapshot")
	}
	return snapshotFile{m, name}, nil
}

// snapshot creates a snapshot of partition 0 at an index, with one key.
func (m *testNode) snapshot(name string, index, term uint64, voters ...replica.ID) (*raftpb.SnapshotMetadata, snapshotFile) {
	m.t.Helper()
	return m.snapshotOf(0, name, put(0, "k", name).Data, index, term, voters...)
}

// snapshotOf creates a snapshot of partition p after applying cmd.
func (m *testNode) snapshotOf(
	p ring.PartitionID, name string, cmd []byte, index, term uint64, voters ...replica.ID,
) (*raftpb.SnapshotMetadata, snapshotFile) {
	m.t.Helper()
	cs := &raftpb.ConfState{}
	for _, v := range voters {
		cs.Voters = append(cs.Voters, uint64(v))
	}
	e := memdb.New()
	v := e.View()
	part, err := storage.OpenPartition(v, p)
	v.Close()
	if err != nil {
		m.t.Fatal(err)
	}
	b := e.Batch()
	_, err = part.Apply(b, index-1, term, cmd)
	err = errors.Join(err, part.SetConf(index, term, replica.EncodeConf(cs)), part.Flush(b), b.Commit())
	if err != nil {
		m.t.Fatal(err)
	}
	var data bytes.Buffer
	if err := snapshot.Write(e.View(), p, &data); err != nil {
		m.t.Fatal(err)
	}
	m.snapshots[name] = data.Bytes()
	return &raftpb.SnapshotMetadata{Index: new(index), Term: new(term), ConfState: cs}, snapshotFile{m, name}
}
