package worker_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// expired returns a node with a number of keys in each of two partitions that have expired and are not purged.
func expired(t *testing.T, keys int) *testNode {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	for i := range keys {
		m.putTTLIn(0, fmt.Sprint(i), time.Second)
		m.putTTLIn(1, fmt.Sprint(keys+i), time.Second)
	}
	m.passTimeWithRequests(2*time.Second, nil)
	for p := range ring.PartitionID(2) {
		if live, _ := m.keysIn(p); live != 0 {
			t.Fatalf("%d keys of partition %d have not expired", live, p)
		}
	}
	return m
}

// passTimeWithRequests lets time pass in steps of 10 ms with one request each, and calls look with the number of keys left to
// purge.
func (m *testNode) passTimeWithRequests(d time.Duration, look func(left int)) {
	m.t.Helper()
	for end := m.now + d; m.now < end; {
		m.now += 10 * time.Millisecond
		if m.now%(100*time.Millisecond) == 0 {
			m.worker.Tick(m.now)
		}
		m.ask(&worker.Op{Group: 0, Kind: worker.Read})
		if err := m.turn(); err != nil {
			m.t.Fatal(err)
		}
		m.settle()
		if look != nil {
			look(m.unpurged())
		}
	}
}

func (m *testNode) unpurged() int {
	_, one := m.keysIn(0)
	_, other := m.keysIn(1)
	return one + other
}

// Beside requests, a part of the backlog is purged every second in small entries, and all of it within a few minutes.
func TestPurgeIsPacedBesideRequests(t *testing.T) {
	const keys = 6000
	m := expired(t, keys)
	begin := m.unpurged()
	if begin < 2*keys*9/10 {
		t.Fatalf("%d of %d keys are left to purge after two seconds beside requests", begin, 2*keys)
	}
	before := begin
	m.passTimeWithRequests(30*time.Second, func(left int) {
		if before-left > 4*64 {
			t.Fatalf("%d keys purged within 10 ms", before-left)
		}
		before = left
	})
	if gone := begin - before; gone < begin/10 || gone > begin/4 {
		t.Errorf("%d of %d keys purged within 30 s, want about a sixth", gone, begin)
	}
	m.passTimeWithRequests(6*time.Minute, nil)
	if left := m.unpurged(); left > 0 {
		t.Errorf("%d keys are left after six minutes", left)
	}
}

func TestPurgeIsFastWithoutRequests(t *testing.T) {
	m := expired(t, 3000)
	m.passTime(2 * time.Second)
	if left := m.unpurged(); left > 0 {
		t.Errorf("%d keys are left after two idle seconds", left)
	}
}

func TestPurgeIsFastForRangesAndListings(t *testing.T) {
	for name, meet := range map[string]func(*testNode){
		"range":   func(m *testNode) { m.askAndSettle(txnPart{seq: 1}.onTag(command.OpList, 1)) },
		"listing": func(m *testNode) { m.worker.HurryPurges() },
	} {
		m := expired(t, 500)
		meet(m)
		m.passTimeWithRequests(500*time.Millisecond, nil)
		if left := m.unpurged(); left > 0 {
			t.Errorf("%d keys are left half a second after a %s", left, name)
		}
	}
}

func TestPurgeIsFastOnAFullDisk(t *testing.T) {
	m := expired(t, 3000)
	m.worker.SetDiskUsage(worker.Low, nil)
	m.passTimeWithRequests(time.Second, nil)
	if left := m.unpurged(); left > 0 {
		t.Errorf("%d keys are left after a second on a disk that is nearly full", left)
	}
}
