package upkeep

import (
	"context"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/writeback"
)

// DamageMarks implements scrub.Replicas. The worker's next turn returns the errors of its methods.
type DamageMarks struct{ Executor *executor.Executor }

// Mark implements scrub.Replicas.
func (m DamageMarks) Mark(p ring.PartitionID) {
	m.Executor.Do(func(w *worker.Worker) { w.MarkDamaged(p) })
}

// Unmark implements scrub.Replicas.
func (m DamageMarks) Unmark(p ring.PartitionID) {
	m.Executor.Do(func(w *worker.Worker) { w.UnmarkDamaged(p) })
}

// MarkLosses implements scrub.Replicas.
func (m DamageMarks) MarkLosses(ctx context.Context) error {
	return m.Executor.Wait(ctx, (*worker.Worker).MarkLosses)
}

// Partitions implements scrub.Replicas.
func (m DamageMarks) Partitions(ctx context.Context) ([]ring.PartitionID, error) {
	return executor.Ask(ctx, m.Executor, func(w *worker.Worker) (all []ring.PartitionID) {
		for _, g := range w.Status() {
			all = append(all, g.Partition)
		}
		return all
	})
}

// Losses implements worker.Losses.
type Losses struct {
	*badgerdb.Engine
	Above *writeback.Engine
}

// ForgetLost also empties the cache above the tables, which knows nothing of the keys that appear again.
func (l Losses) ForgetLost(keys engine.KeyRange) error {
	defer l.Above.ResetCache()
	return l.Engine.ForgetLost(keys)
}
