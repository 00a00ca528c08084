package worker_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/storage/raftlog/memfs"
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
