package writeback_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/storage/writeback"
)

// throttled is an inner engine whose merges are behind when the test says so.
type throttled struct {
	engine.Engine
	behind           bool
	prepaid          int
	unthrottled      int // callers
	throttledBatches int
}

func (e *throttled) Behind() bool     { return e.behind }
func (e *throttled) Prepay(bytes int) { e.prepaid += bytes }

func (e *throttled) Unthrottle() (end func()) {
	e.unthrottled++
	return func() { e.unthrottled-- }
}

func (e *throttled) Batch() engine.Batch {
	if e.unthrottled == 0 {
		e.throttledBatches++
	}
	return e.Engine.Batch()
}

// unitBytes is the size of each commit of a unitWriter.
const unitBytes = 1000

// unitWriter commits to an engine whose memtables hold 100 commits. Its flushes advance only if the test or the engine steps them.
type unitWriter struct {
	*writeback.Engine
	t     *testing.T
	inner *throttled
	keys  int
}

func newUnitWriter(t *testing.T) *unitWriter {
	inner := &throttled{Engine: memdb.New()}
	return &unitWriter{Engine: writeback.NewStepped(inner, 100*unitBytes, func() {}), t: t, inner: inner}
}

func (w *unitWriter) write(commits int) {
	for range commits {
		w.keys++
		key := fmt.Sprintf("%08d", w.keys)
		commit(w.t, w, key, strings.Repeat("v", unitBytes-len(key)-engine.WriteOverhead))
	}
}

// step makes one commit of background work.
func (w *unitWriter) step(usesShare bool) {
	err := w.InBackground(usesShare, func() error {
		w.write(1)
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

func TestBackgroundWorkLeavesRoomBesideASlowFlush(t *testing.T) {
	w := newUnitWriter(t)
	for !w.Congested() && w.keys < 1000 {
		w.step(true)
	}
	if w.inner.prepaid != w.keys*unitBytes {
		t.Errorf("%d bytes are prepaid for %d steps", w.inner.prepaid, w.keys)
	}
	if w.write(70); w.inner.throttledBatches > 0 {
		t.Fatal("a commit has waited for the flush")
	}
	if w.Step(); w.Congested() {
		t.Error("the engine is congested after the flush")
	}
	if w.inner.behind = true; !w.Congested() {
		t.Error("the engine is not congested although its merges are behind")
	}
}

func TestBackgroundWorkGetsItsShare(t *testing.T) {
	w := newUnitWriter(t)
	takeShare := func() (steps int) {
		for ; w.OwesBackground() && steps < 1000; steps++ {
			w.step(true)
		}
		return steps
	}
	steps := 0
	for range 800 {
		w.write(1)
		w.step(false) // a purge neither earns a share nor uses it
		steps += takeShare()
	}
	if steps != 100 {
		t.Errorf("%d steps beside 800 commits of clients, want 100", steps)
	}
	w.write(800)
	if steps := takeShare(); steps != 13 {
		t.Errorf("%d steps were saved up, want 13, which is an eighth of a memtable", steps)
	}
	w.StartSync()
	if steps := takeShare(); steps != 1 {
		t.Errorf("a sync allows %d steps, want 1", steps)
	}
}

func TestSyncWaitsForNoMerge(t *testing.T) {
	w := newUnitWriter(t)
	w.write(60) // a flush is running, and another one must follow
	if err := w.Sync(); err != nil || w.inner.throttledBatches > 0 || w.inner.unthrottled > 0 {
		t.Errorf("%d flushes were throttled, and %d callers still unthrottle: %v", w.inner.throttledBatches, w.inner.unthrottled, err)
	}
}
