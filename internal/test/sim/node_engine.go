package sim

import (
	"math"
	"time"

	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/storage/writeback"
)

// memtables counts the commits of a process and how many of them the engine on disk has.
type memtables struct {
	engine   *writeback.Engine
	flushes  int // started
	commits  int // by the worker
	flushing int // number of commits when the last flush started
	flushed  int // number of commits in the engine on disk
}

// openEngine opens the engine like a real node: memtables above the engine on disk.
func (n *node) openEngine() error {
	disk, err := n.disk.Engine.Open(memdb.Options{OnCommit: n.commitFails, OnSync: n.syncFails})
	if err != nil {
		return err
	}
	n.memtables = memtables{}
	n.engine = disk
	bugs := &n.w.cfg.Bugs
	if bugs.Disk != nil {
		n.engine = bugs.Disk(n.engine)
	}
	if !n.w.cfg.NoMemtables {
		n.memtables.engine = writeback.NewStepped(n.engine, n.w.memtableBytes, n.flushStarted)
		n.memtables.engine.ScanOnly(layout.AllEntries())
		n.memtables.engine.CacheWhole(layout.ReverseRecords())
		n.engine = n.memtables.engine
	}
	if bugs.Engine != nil {
		n.engine = bugs.Engine(n.engine)
	}
	n.engine = n.probed(n.engine)
	return nil
}

// randomMemtableBytes returns the memtable size for a run. With the maximum, memtables are flushed only by syncs, as in a real
// node. With a small size they are also flushed between syncs, and commits have to wait.
func (w *world) randomMemtableBytes() int {
	if w.cfg.NoMemtables || w.chance(0.3) {
		return math.MaxInt
	}
	return 2 << 10 << w.rng.IntN(5)
}

func (n *node) flushStarted() {
	n.memtables.flushes++
	n.memtables.flushing = n.memtables.commits
	n.w.stats.Flushes++
	n.w.traceEvent("flush", uint64(n.index), uint64(n.memtables.flushes))
	n.scheduleFlushStep()
}

// scheduleFlushStep plans the next step of a flush, which a real node does in its own goroutine. If a commit has to wait for the
// flush, it runs the steps earlier.
func (n *node) scheduleFlushStep() {
	pid, flight := n.pid, n.memtables.flushes
	n.w.after(n.w.diskLatency(), func() {
		switch {
		case n.pid != pid || n.memtables.flushes != flight:
		case n.paused || n.memtables.engine.Step():
			n.scheduleFlushStep()
		}
	})
}

// diskLatency returns the duration of one batch or sync of the engine. It is sometimes much longer than that of the raft log.
func (w *world) diskLatency() time.Duration {
	if w.chance(0.2) {
		return w.randomDuration(0, 2*time.Second)
	}
	return w.randomDuration(0, 30*time.Millisecond)
}

// flushWritten records that a flush has reached the engine on disk.
func (n *node) flushWritten() { n.memtables.flushed = n.memtables.flushing }

// countLostCommits counts the commits that are lost with the process's memory.
func (n *node) countLostCommits() {
	m := &n.memtables
	if m.engine == nil {
		return
	}
	n.w.stats.LostCommits += m.commits - m.flushed
	if m.flushing > m.flushed {
		n.w.stats.LostFlushes++
	}
	n.w.traceEvent("lost commits", uint64(n.index), uint64(m.commits-m.flushed))
	n.memtables = memtables{}
}

// probed reports every commit of the worker to world.probe.
func (n *node) probed(e engine.Engine) engine.Engine {
	p := probedEngine{e, n}
	if s, ok := e.(engine.BackgroundSyncer); ok {
		return struct {
			probedEngine
			engine.BackgroundSyncer
		}{p, s}
	}
	return p
}

type probedEngine struct {
	engine.Engine
	n *node
}

// Batch implements storage.Engine.
func (e probedEngine) Batch() engine.Batch { return probedBatch{e.Engine.Batch(), e.n} }

type probedBatch struct {
	engine.Batch
	n *node
}

// Commit implements storage.Batch.
func (b probedBatch) Commit() error {
	b.n.w.probe(b.n, Point{}) // applied reports later what the commit contains
	b.n.memtables.commits++
	return b.Batch.Commit()
}
