package worker_test

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

const holdLimit = 250 * time.Millisecond

func singleNode(t *testing.T) *testNode {
	t.Helper()
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	return m
}

func (m *testNode) hold(id uint64) []worker.Led {
	m.t.Helper()
	led, ok := m.worker.Hold(id, holdLimit)
	if !ok || len(led) != 2 {
		m.t.Fatalf("Hold = %v, %t, want both partitions", led, ok)
	}
	return led
}

func has(v engine.View, key string) bool {
	_, err := storage.Get(v, 0, []byte(key))
	return err == nil
}

func TestHeldViewLacksLaterWrites(t *testing.T) {
	m := singleNode(t)
	before, held := keyIn(0, "before"), keyIn(0, "held")
	m.ask(put(0, before, "1"))
	m.settle()
	led := m.hold(7)
	write := m.ask(put(0, held, "2"))
	m.settle()
	if write.times != 0 {
		t.Fatal("a write was answered during the hold")
	}
	if _, ok := m.worker.Hold(8, holdLimit); ok {
		t.Error("two holds at a time")
	}
	if m.worker.ViewHeld(8, led) != nil {
		t.Error("a view for a hold that does not exist")
	}
	v := m.worker.ViewHeld(7, led)
	if v == nil {
		t.Fatal("no view")
	}
	defer v.Close()
	m.settle()
	write.want(t, nil)
	if !has(v, before) || has(v, held) {
		t.Errorf("the view has the earlier write: %t, the held one: %t", has(v, before), has(v, held))
	}
}

func TestHoldEndsByItself(t *testing.T) {
	m := singleNode(t)
	led := m.hold(7)
	write := m.ask(put(0, keyIn(0, "x"), "1"))
	m.now += holdLimit
	m.worker.Tick(m.now)
	m.settle()
	write.want(t, nil)
	if m.worker.ViewHeld(7, led) != nil {
		t.Error("a view after the end of the hold")
	}
	if _, ok := m.worker.Hold(7, holdLimit); ok {
		t.Error("a late copy of the request began the hold again")
	}
}

func TestHoldFailsWritesOfLostLeadership(t *testing.T) {
	m := newLeader(t)
	m.follow(21)
	led, _ := m.worker.Hold(7, holdLimit)
	write := m.ask(put(0, keyIn(0, "x"), "1"))
	m.worker.Deliver(0, appendFrom(9, 20, 3, 0, 20))
	m.settle()
	if write.times != 1 || write.err == nil {
		t.Errorf("answered %d times with %v, want an error", write.times, write.err)
	}
	if m.worker.ViewHeld(7, led) != nil {
		t.Error("a view after the end of the leadership")
	}
}
