package cluster

import (
	"context"

	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/writeback"
)

// damageMarks implements scrub.Replicas. The worker's next turn returns the errors of its methods.
type damageMarks struct{ executor *executor.Executor }

func (m damageMarks) Mark(p ring.PartitionID) {
	m.executor.Do(func(w *worker.Worker) { w.MarkDamaged(p) })
}

func (m damageMarks) Unmark(p ring.PartitionID) {
	m.executor.Do(func(w *worker.Worker) { w.UnmarkDamaged(p) })
}

func (m damageMarks) MarkLosses(ctx context.Context) error {
	return m.executor.Wait(ctx, (*worker.Worker).MarkLosses)
}

func (m damageMarks) Partitions(ctx context.Context) ([]ring.PartitionID, error) {
	return executor.Ask(ctx, m.executor, func(w *worker.Worker) (all []ring.PartitionID) {
		for _, g := range w.Status() {
			all = append(all, g.Partition)
		}
		return all
	})
}

// losses implements worker.Losses.
type losses struct {
	*badgerdb.Engine
	above *writeback.Engine
}

// ForgetLost also empties the cache above the tables, which knows nothing of the keys that appear again.
func (l losses) ForgetLost(keys engine.KeyRange) error {
	defer l.above.ResetCache()
	return l.Engine.ForgetLost(keys)
}
