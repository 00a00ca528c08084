package worker_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringkv/ringkv/storage/engine"
)

// slowSyncEngine is an engine with background syncs that take a number of polls.
type slowSyncEngine struct {
	engine.Engine
	polls int
	err   error
}

// StartSync returns a poll that syncs at the end.
func (e *slowSyncEngine) StartSync() func() (bool, error) {
	left := e.polls
	return func() (bool, error) {
		if left > 0 {
			left--
			return false, nil
		}
		return e.err == nil, errors.Join(e.err, e.Sync())
	}
}

// The log keeps all entries that a running background sync has not made durable, however long it takes.
func TestLogKeepsEntriesDuringBackgroundSync(t *testing.T) {
	for _, polls := range []int{0, 1, 5, 20, math.MaxInt} {
		m := newTestNode(t)
		m.keepEntries = 1
		m.wrapEngine = func(e engine.Engine) engine.Engine { return &slowSyncEngine{Engine: e, polls: polls} }
		m.bootstrap()
		m.open()
		m.settle()
		const ticks = 40
		first := m.log.FirstIndex(0)
		for i := range ticks {
			a := m.ask(put(0, fmt.Sprint(i), "v"))
			m.settle()
			a.want(t, nil)
			m.passTime(100 * time.Millisecond)
		}
		if compacted := m.log.FirstIndex(0) > first; compacted != (polls < math.MaxInt) {
			t.Fatalf("%d polls: the log begins at %d", polls, m.log.FirstIndex(0))
		}
		m.rng = rand.New(worstCase{})
		m.powerCut()
		m.open()
		m.settle()
		for i := range ticks {
			if got := m.get(0, fmt.Sprint(i)); got != "v" {
				t.Fatalf("%d polls: key %d is %q", polls, i, got)
			}
		}
	}
}

// An error of a background sync is final.
func TestBackgroundSyncFails(t *testing.T) {
	m := newTestNode(t)
	m.wrapEngine = func(e engine.Engine) engine.Engine { return &slowSyncEngine{Engine: e, polls: 3, err: errDisk} }
	m.bootstrap()
	m.open()
	m.settle()
	for range 30 {
		m.now += 100 * time.Millisecond
		m.worker.Tick(m.now)
		if err := m.worker.Turn(m.now); errors.Is(err, errDisk) {
			return
		}
	}
	t.Fatal("the failure was not noticed")
}

// A sync that was running before StartSync lacks the later writes, so it does not count.
func TestStartSyncCoversAllThatIsApplied(t *testing.T) {
	m := newTestNode(t)
	m.wrapEngine = func(e engine.Engine) engine.Engine { return &slowSyncEngine{Engine: e, polls: 20} }
	m.bootstrap()
	m.open()
	m.settle()
	earlier := m.worker.StartSync()
	m.askAndSettle(put(0, "k", "v"))
	synced := m.worker.StartSync()
	for range 20 {
		if !earlier() {
			m.settle()
		}
	}
	if !earlier() || synced() {
		t.Fatalf("the earlier sync is done: %t, the later one: %t", earlier(), synced())
	}
	for range 21 {
		m.settle()
	}
	if !synced() {
		t.Error("the later sync does not end without a tick")
	}
}
