package upkeep

import (
	"fmt"
	"math"
	"time"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/units"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/changelog"
	"github.com/ringkv/ringkv/storage/jobs"
)

const (
	compactInterval = 5 * time.Second // between two checks of the disk

	// The change log holds deleted values too. After a shrinkInterval in which it was idle, it is cut to the size of the node's keys
	// and values, or to minChangeBytes.
	shrinkInterval = 40 * time.Second
	minChangeBytes = 32 << 20
)

// Compactor frees disk space. It has the engine look harder for garbage while the disk is nearly full, shrinks the change log, and removes
// the damaged tables that no replica needs. It keeps the names of the changes that the log is about to lose, and reports a raft log
// that is not compacted.
type Compactor struct {
	proc     *local.Process
	disk     *diskspace.Monitor
	executor *executor.Executor
	tables   *badgerdb.Engine
	changes  *changelog.Log

	logExcess int64 // at the last check; only the worker's goroutine uses it
}

// NewCompactor returns a Compactor. Run must run.
func NewCompactor(
	p *local.Process, d *diskspace.Monitor, e *executor.Executor, tables *badgerdb.Engine, changes *changelog.Log,
) *Compactor {
	return &Compactor{proc: p, disk: d, executor: e, tables: tables, changes: changes}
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
		case <-c.changes.Filled():
			c.keepNames(math.MaxInt64)
		case <-ticks:
			c.keepNames(math.MaxInt64)
			c.removeDamaged()
			c.tables.SetLowOnSpace(c.disk.Usage() != worker.Normal)
			if c.proc.IsMember() {
				c.executor.Do(c.checkLog)
			}
		}
	}
}

func (c *Compactor) removeDamaged() {
	removed, err := releaseDamaged(datadir.Damaged(c.proc.DataDir), c.tables)
	if len(removed) > 0 {
		c.proc.Logger.Info("removed the damaged tables that were set aside, since no replica lacks their keys", "tables", removed)
	}
	c.proc.Jobs.Report(jobs.Cleanup, err)
}

// checkLog reports a raft log that is far too large and does not shrink. An error of the log itself stops the node.
func (c *Compactor) checkLog(w *worker.Worker) {
	var err error
	excess := w.LogExcess()
	if excess > 0 && excess >= c.logExcess {
		err = fmt.Errorf("the raft log has %s more than twice --raft-log-bytes, and no member needs them", units.FormatBytes(excess))
	}
	c.logExcess = excess
	c.proc.Jobs.Report(jobs.LogCompaction, err)
}

func (c *Compactor) shrinkChanges() {
	if !c.proc.IsMember() {
		return
	}
	if stored, err := executor.Ask(c.proc.Context(), c.executor, (*worker.Worker).StoredBytes); err == nil {
		limit := max(int64(stored), minChangeBytes)
		c.keepNames(limit * 3 / 4) // the log may grow meanwhile
		c.changes.Shrink(limit)
	}
}

// keepNames keeps the names of the changes beyond maxBytes for archives, unless the disk is nearly full.
func (c *Compactor) keepNames(maxBytes int64) {
	var err error
	if c.disk.Usage() != worker.Normal {
		c.changes.DropNames()
	} else {
		err = c.changes.KeepNames(time.Now(), maxBytes)
	}
	c.proc.Jobs.Report(jobs.ChangedNames, err)
}
