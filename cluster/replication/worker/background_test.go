package worker_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/storage/engine"
)

// congestedEngine is congested when the test says so, and counts the commits of background work.
type congestedEngine struct {
	engine.Engine
	congested         bool
	owedSteps         int
	inBackground      bool
	usesShare         bool
	backgroundCommits int
}

func (e *congestedEngine) Congested() bool      { return e.congested }
func (e *congestedEngine) OwesBackground() bool { return e.owedSteps > 0 }

func (e *congestedEngine) InBackground(usesShare bool, write func() error) error {
	e.inBackground, e.usesShare = true, usesShare
	defer func() { e.inBackground = false }()
	return write()
}

func (e *congestedEngine) Batch() engine.Batch { return congestedBatch{e.Engine.Batch(), e} }

type congestedBatch struct {
	engine.Batch
	e *congestedEngine
}

func (b congestedBatch) Commit() error {
	if b.e.inBackground {
		b.e.backgroundCommits++
	}
	if b.e.inBackground && b.e.usesShare {
		b.e.owedSteps = max(b.e.owedSteps-1, 0)
	}
	return b.Batch.Commit()
}

// newCongestedNode returns a node that is not open yet, and its engine.
func newCongestedNode(t *testing.T) (*testNode, *congestedEngine) {
	m, e := newTestNode(t), new(congestedEngine)
	m.wrapEngine = func(inner engine.Engine) engine.Engine {
		e.Engine = inner
		return e
	}
	return m, e
}

// Each job pauses while the engine is congested, and keeps the worker neither busy nor asleep until the next tick. It ends on the share
// that such an engine gives it.
func TestJobsPauseWhileTheEngineIsCongested(t *testing.T) {
	withKeys := func(m *testNode) { m.withKeys(100) }
	withIndex := func(m *testNode) {
		withKeys(m)
		m.defineIndex(1)
		m.runTicks(2)
	}
	withReplica := func(m *testNode) {
		m.openDisks()
		if err := m.tryOpen(2); err != nil {
			m.t.Fatal(err)
		}
		m.install("first", 20, 3)
	}
	indexed := func(m *testNode) bool { return !m.worker.Inventory().Indexing }
	for name, job := range map[string]struct {
		prepare, begin func(*testNode)
		ended          func(*testNode) bool
	}{
		"build":                {withKeys, func(m *testNode) { m.defineIndex(1) }, indexed},
		"drop":                 {withIndex, func(m *testNode) { m.defineIndex(0) }, indexed},
		"rebuild after damage": {withIndex, func(m *testNode) { m.worker.RebuildFieldIndexes() }, indexed},
		"key index":            {withKeys, func(m *testNode) { m.worker.RebuildIndex() }, indexed},
		"installation": {
			withReplica, func(m *testNode) { m.deliverSnapshot("second", 40, 3) }, func(m *testNode) bool { return m.worker.Installing() == 0 },
		},
		"deletion of a replica": {
			withReplica, func(m *testNode) { _ = m.worker.DestroyReplica(0, follower) }, func(m *testNode) bool { return !m.exists("k") },
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, e := newCongestedNode(t)
			job.prepare(m)
			e.congested, e.backgroundCommits = true, 0
			job.begin(m)
			m.runTicks(2)
			if until, ok := m.worker.Delayed(); job.ended(m) || e.backgroundCommits > 0 || !ok || until >= m.now+100*time.Millisecond {
				t.Fatalf("ended: %t after %d commits; the next turn is due in %v: %t", job.ended(m), e.backgroundCommits, until-m.now, ok)
			}
			for range 50 {
				e.owedSteps = 1
				m.runTicks(1)
			}
			if !job.ended(m) || e.backgroundCommits == 0 {
				t.Errorf("ended: %t after %d commits of background work", job.ended(m), e.backgroundCommits)
			}
		})
	}
}

func TestPurgesOnlyKeepUpWithWritersWhileTheEngineIsCongested(t *testing.T) {
	const keys, writes = 1000, 200
	m, e := newCongestedNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	for i := range keys {
		m.putTTL(fmt.Sprint(i), time.Second)
	}
	e.congested = true
	m.passTime(3 * time.Second)
	before := m.unpurged()
	if gone := keys - before; gone == 0 || gone > 2*64 { // the writers may all be at partitions that other nodes lead
		t.Fatalf("%d keys were purged in two seconds without writes, want up to 64 a second", gone)
	}
	for i := range writes {
		m.askAndSettle(put(1, fmt.Sprint("new", i), "v"))
	}
	if gone := before - m.unpurged(); gone < writes-64 || gone > writes+64 || e.backgroundCommits == 0 {
		t.Errorf("%d keys were purged beside %d writes, in %d commits of background work", gone, writes, e.backgroundCommits)
	}
	e.congested = false
	if m.passTime(2 * time.Second); m.unpurged() > 0 {
		t.Errorf("%d keys are left after the congestion", m.unpurged())
	}
}

// Beside short values with a TTL, purges write more than the share of background work. They would leave nothing for an installation.
func TestPurgesLeaveTheShareToOtherJobs(t *testing.T) {
	m, e := newCongestedNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	m.putTTL("k", time.Second)
	e.owedSteps = 1000
	m.passTime(5 * time.Second)
	if m.unpurged() > 0 || e.owedSteps != 1000 {
		t.Errorf("%d keys are left, and purges have used %d steps of the share", m.unpurged(), 1000-e.owedSteps)
	}
}
