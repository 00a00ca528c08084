package upkeep

import (
	"time"

	"github.com/ringkv/ringkv/cluster/datadir"
	"github.com/ringkv/ringkv/cluster/diskspace"
	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/internal/local"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/changelog"
)

const (
	compactInterval = 5 * time.Second // between two checks of the disk

	// The change log holds deleted values too. After a shrinkInterval in which it was idle, it is cut to the size of the node's keys
	// and values, or to minChangeBytes.
	shrinkInterval = 40 * time.Second
	minChangeBytes = 32 << 20
)

// Compactor frees disk space. It has the engine look harder for garbage while the disk is nearly full, shrinks the change log, and removes
// the damaged tables that no replica needs.
type Compactor struct {
	proc     *local.Process
	disk     *diskspace.Monitor
	executor *executor.Executor
	tables   *badgerdb.Engine
	changes  *changelog.Log
}

// NewCompactor returns a Compactor. Run must run.
func NewCompactor(p *local.Process, d *diskspace.Monitor, e *executor.Executor, tables *badgerdb.Engine, changes *changelog.Log) *Compactor {
	return &Compactor{p, d, e, tables, changes}
}

// Run works until the node stops.
func (c *Compactor) Run() {
	ticks := time.Tick(compactInterval)
	shrink := time.Tick(shrinkInterval)
	for {
		select {
		case <-c.proc.Context().Done():
			return
		case <-shrink:
			c.shrinkChanges()
		case <-ticks:
			c.removeDamaged()
			c.tables.SetLowOnSpace(c.disk.Usage() != worker.Normal)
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
