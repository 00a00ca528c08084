package upkeep

import (
	"math"
	"time"

	"github.com/ringkv/ringkv/cluster/datadir"
	"github.com/ringkv/ringkv/cluster/diskspace"
	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/internal/local"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/changelog"
	"github.com/ringkv/ringkv/storage/writeback"
)

const (
	compactInterval = 5 * time.Second // between two checks whether a compaction is worth it
	compactPause    = 10 * time.Second
	// compactGain is how many bytes must have been deleted since the last compaction.
	compactGain = 32 << 20

	// The change log holds deleted values too. After a shrinkInterval in which it was idle, it is cut to the size of the node's keys
	// and values, or to minChangeBytes.
	shrinkInterval = 40 * time.Second
	minChangeBytes = 32 << 20
)

// Compactor merges all of the engine's tables while the disk is nearly full: the engine's own sweeps take their time, and leave some
// garbage. It merges when the disk becomes low, and after every 32 MiB of deletions. On a full disk there is not even space for that.
// It also shrinks the change log, and removes the damaged tables that no replica needs.
type Compactor struct {
	proc     *local.Process
	disk     *diskspace.Monitor
	executor *executor.Executor
	engine   *writeback.Engine
	tables   *badgerdb.Engine // below engine
	changes  *changelog.Log
}

// NewCompactor returns a Compactor. Run must run.
func NewCompactor(
	p *local.Process, d *diskspace.Monitor, e *executor.Executor, engine *writeback.Engine, tables *badgerdb.Engine, changes *changelog.Log,
) *Compactor {
	return &Compactor{p, d, e, engine, tables, changes}
}

// Run compacts until the node stops.
func (c *Compactor) Run() {
	ticks := time.Tick(compactInterval)
	shrink := time.Tick(shrinkInterval)
	stored := uint64(math.MaxUint64) // bytes at the last compaction
	for {
		select {
		case <-c.proc.Context().Done():
			return
		case <-shrink:
			c.shrinkChanges()
			continue
		case <-ticks:
			c.removeDamaged()
		}
		switch usage := c.disk.Usage(); {
		case usage == worker.Normal:
			stored = math.MaxUint64
			continue
		case usage == worker.Full || !c.proc.IsMember():
			continue
		}
		now, err := executor.Ask(c.proc.Context(), c.executor, (*worker.Worker).StoredBytes)
		if err != nil || !worthCompacting(stored, now) {
			stored = max(stored, now)
			continue
		}
		stored = now
		c.Compact()
		if !routine.Sleep(c.proc.Context(), compactPause) {
			return
		}
	}
}

func (c *Compactor) removeDamaged() {
	removed, err := releaseDamaged(datadir.Damaged(c.proc.DataDir), c.tables)
	if len(removed) > 0 {
		c.proc.Logger.Info("removed the damaged tables that were set aside, since no replica lacks their keys", "tables", removed)
	}
	if err != nil {
		c.proc.Logger.Warn("a damaged table that was set aside is not removed", "err", err)
	}
}

func (c *Compactor) shrinkChanges() {
	if !c.proc.IsMember() {
		return
	}
	if stored, err := executor.Ask(c.proc.Context(), c.executor, (*worker.Worker).StoredBytes); err == nil {
		c.changes.Shrink(max(int64(stored), minChangeBytes))
	}
}

// worthCompacting reports whether enough was deleted since the replicas held so many bytes.
func worthCompacting(before, now uint64) bool {
	return before >= compactGain && now <= before-compactGain
}

// Compact has the engine merge all tables, unless the disk is full.
func (c *Compactor) Compact() {
	if c.disk.Usage() == worker.Full {
		return
	}
	before, start := c.engine.DiskBytes(), time.Now()
	failed, err := executor.Ask(c.proc.Context(), c.executor, func(*worker.Worker) error { return c.engine.Sync() })
	if err != nil {
		return
	}
	if failed != nil {
		c.proc.Fail(failed)
		return
	}
	if err := c.tables.Compact(); err != nil {
		c.proc.Logger.Warn("compact storage", "err", err)
		return
	}
	c.proc.Logger.Info("compacted storage, since the disk is nearly full", "bytes_before", before, "bytes_after", c.engine.DiskBytes(),
		"took", time.Since(start).Round(time.Millisecond))
}
