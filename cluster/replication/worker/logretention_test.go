package worker_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// fill writes values of 4 KiB to a number of keys, and calls tick now and then.
func (m *testNode) fill(values, keys int, tick func()) {
	m.t.Helper()
	value := strings.Repeat("v", 4<<10)
	for i := range values {
		a := m.ask(put(0, fmt.Sprint(i%keys), value))
		m.settle()
		if m.followerAnswers(); a.times != 1 || a.err != nil {
			m.t.Fatalf("write %d: answered %d times, %v", i, a.times, a.err)
		}
		if i%4 == 0 {
			tick()
		}
	}
}

// The log keeps to its budget, also after restarts, although one group wrote little at the start and nothing since.
func TestLogBudget(t *testing.T) {
	m := newTestNode(t)
	m.logBytes = 1 << 20
	m.bootstrap()
	m.open()
	m.settle()
	m.ask(put(1, "k", "v"))
	for life := range 4 {
		m.fill(500, 10, func() { m.passTime(100 * time.Millisecond) })
		m.passTime(5 * time.Second)
		if s := m.log.Stats(); s.DiskBytes > m.logBytes || s.LiveBytes == 0 {
			t.Fatalf("start %d: after 2 MB of writes the log has %d bytes on disk, %d of them live, its budget is %d",
				life, s.DiskBytes, s.LiveBytes, m.logBytes)
		}
		m.powerCut()
		m.open()
		m.settle()
	}
}

// expiringPut returns a transaction with an idempotency key that puts a key with a TTL.
func expiringPut(seq uint64, key, value string) *worker.Op {
	var once command.IdempotencyKey
	binary.BigEndian.PutUint64(once.Hash[:], seq)
	return &worker.Op{Kind: worker.Write, Data: command.TxnCommand(command.KindSingle, &command.Txn{
		ID: command.TxnID{Node: 1, Incarnation: 1, Seq: seq}, Attempt: 1, Prepare: &command.Prepare{
			Protocol: command.OnePhase, Participants: []ring.PartitionID{0}, Partitions: 1, IdempotencyKey: &once,
			Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte(key), Value: []byte(value), TTL: 60_000}},
		},
	})}
}

// The log keeps its budget however much is written between two ticks: here there are none. One group trickles, so each segment has live
// entries that must be moved. Even then compaction reads each byte of the log once, and writes less than it frees.
func TestLogBudgetUnderHeavyWrites(t *testing.T) {
	tier.Long(t)
	const turns, perTurn, valueBytes = 48, 64, 32 << 10
	m := newTestNode(t)
	m.logBytes, m.segmentBytes = 32<<20, 2<<20+384<<10
	m.bootstrap()
	m.open()
	m.settle()
	value := strings.Repeat("v", valueBytes)
	for turn := range turns {
		for i := range perTurn - 1 {
			m.ask(expiringPut(uint64(turn*perTurn+i+1), fmt.Sprint(i), value))
		}
		last := m.ask(put(1, "k", value))
		m.settle()
		last.want(t, nil)
		if size := m.log.Stats().DiskBytes; size > m.logBytes {
			t.Fatalf("turn %d: the log has %d MiB, its budget is %d", turn, size>>20, m.logBytes>>20)
		}
	}
	written, moved := int64(turns*perTurn*valueBytes), int64(m.log.Stats().MovedBytes)
	t.Logf("for %d MiB of entries, compaction has read %d MiB and written %d", written>>20, m.logRead>>20, moved>>20)
	if m.get(0, "0") != value || moved == 0 || moved > written || m.logRead > written+moved {
		t.Error("want the value, some entries moved, and no more than that read")
	}
}

// A log beyond its budget is in excess if the engine completes no sync, and is not if a member needs its entries.
func TestLogExcess(t *testing.T) {
	const budget, values = 256 << 10, 200
	m := newTestNode(t)
	m.logBytes = budget
	m.wrapEngine = func(e engine.Engine) engine.Engine { return &slowSyncEngine{Engine: e, polls: math.MaxInt} }
	m.bootstrap()
	m.open()
	m.settle()
	m.fill(values, 1, func() { m.passTime(100 * time.Millisecond) })
	if m.worker.LogExcess() == 0 {
		t.Errorf("without syncs: no excess in a log of %d bytes", m.log.Stats().DiskBytes)
	}

	m = followerWithData(t)
	m.logBytes = budget
	m.powerCut()
	if err := m.tryOpen(2); err != nil {
		t.Fatal(err)
	}
	m.lead()
	tick := func() { m.tickAsLeader(1) }
	m.fill(values*3/2, values*3/2, tick)
	m.worker.Deliver(0, &raftpb.Message{ // its last message
		Type: raftpb.MsgAppResp.Enum(), To: new(uint64(follower)), From: new(uint64(other)), Term: new(m.term()), Index: new(m.meta(0).Applied),
	})
	m.fill(values, values, tick)
	m.tickAsLeader(40)
	if size, excess := m.log.Stats().DiskBytes, m.worker.LogExcess(); size <= 2*budget || excess > 0 {
		t.Errorf("with an absent member: an excess of %d in a log of %d bytes", excess, size)
	}
}

// While a member is absent, the log keeps the entries that it lacks until they exceed the partition's size.
func TestLogWaitsForAbsentMember(t *testing.T) {
	m := followerWithData(t)
	m.logBytes = 64 << 10
	m.powerCut()
	if err := m.tryOpen(2); err != nil {
		t.Fatal(err)
	}
	m.lead()
	const keys = 100
	tick := func() { m.tickAsLeader(1) }
	m.fill(keys, keys, tick)
	has := m.meta(0).Applied
	m.worker.Deliver(0, &raftpb.Message{ // its last message
		Type: raftpb.MsgAppResp.Enum(), To: new(uint64(follower)), From: new(uint64(other)), Term: new(m.term()), Index: new(has),
	})
	m.fill(keys/2, keys, tick)
	m.tickAsLeader(40)
	if first := m.log.FirstIndex(0); first > has+1 {
		t.Errorf("the log begins at %d, an absent member has entries up to %d", first, has)
	}
	m.fill(keys, keys, tick)
	m.tickAsLeader(40)
	if kept := m.log.Bytes(0); kept > m.logBytes {
		t.Errorf("the log keeps %d bytes for a member that should get a snapshot", kept)
	}
}

// A member that is away for a minute catches up from the log, however small its partition is. A snapshot would empty its change log.
func TestLogKeepsOldEntriesForAbsentMember(t *testing.T) {
	m := followerWithData(t)
	m.lead()
	tick := func() { m.tickAsLeader(1) }
	m.fill(1, 1, tick)
	has := m.meta(0).Applied
	m.worker.Deliver(0, &raftpb.Message{ // its last message
		Type: raftpb.MsgAppResp.Enum(), To: new(uint64(follower)), From: new(uint64(other)), Term: new(m.term()), Index: new(has),
	})
	m.fill(600, 1, tick)
	m.tickAsLeader(600)
	if first := m.log.FirstIndex(0); first > has+1 {
		t.Errorf("the log begins at %d, an absent member has entries up to %d", first, has)
	}
}

// Overwritten values leave the log of an idle node within a minute, also after a restart. Entries stay if the partition is as large.
func TestOldEntriesLargerThanTheirPartitionGo(t *testing.T) {
	const values = 24
	for _, keys := range []int{1, values} {
		m := ready(t)
		for i := range values {
			m.askAndSettle(put(0, fmt.Sprint(i%keys), strings.Repeat("v", 512<<10)))
		}
		m.passTicks(10 * time.Second)
		before := m.log.Stats().DiskBytes
		m.powerCut()
		m.open()
		m.passTicks(time.Minute)
		if after := m.log.Stats().DiskBytes; before < values*512<<10 || keys == 1 && after > before/5 || keys > 1 && after < before/10*9 {
			t.Errorf("%d keys: the log had %d bytes, and has %d", keys, before, after)
		}
	}
}

// A log that has failed looks empty, so raft must not run on it.
func TestFailedCompactionIsFinal(t *testing.T) {
	m := followerWithData(t)
	m.logBytes = 64 << 10
	m.powerCut()
	if err := m.tryOpen(2); err != nil {
		t.Fatal(err)
	}
	m.lead()
	m.fill(40, 1, func() {})
	last, term := m.log.LastIndex(0), m.term()
	if err := m.worker.Sync(); err != nil {
		t.Fatal(err)
	}
	m.fs.Fail = func(memfs.Op, string) error { return errDisk }
	for ticks := 0; m.log.LastIndex(0) == last; ticks++ {
		if ticks == 100 {
			t.Fatal("no compaction has failed")
		}
		m.followerAnswers()
		m.now += 100 * time.Millisecond
		m.worker.Tick(m.now)
	}
	m.sent = nil
	m.ask(put(0, "k", "v"))
	m.worker.Deliver(0, vote(other, term+1))
	if err := m.turn(); !errors.Is(err, errDisk) || len(m.sent) > 0 {
		t.Errorf("the turn returned %v, and sent %v", err, m.sent)
	}
}

// The write that creates a replica may be the first to fail. The other replicas must not run on that log either.
func TestFailedCreationOfAReplicaIsFinal(t *testing.T) {
	m := followerWithData(t)
	m.lead()
	m.fs.Fail = func(memfs.Op, string) error { return errDisk }
	m.sent = nil
	m.worker.Deliver(1, message(raftpb.MsgHeartbeat, other, 4))
	m.ask(put(0, "k", "v"))
	if err := m.turn(); !errors.Is(err, errDisk) || len(m.sent) > 0 {
		t.Errorf("the turn returned %v, and sent %v", err, m.sent)
	}
}
