package worker

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// The field indexes take one step in a turn, until they have used the work of the tick, in bytes read and written. That is about
	// 20,000 records of 250 bytes a second beside requests, and five times that without.
	fieldWorkBusy = 2 << 20
	fieldWorkIdle = 10 << 20
	// postponeFor is how long a partition waits after a step has found it unreadable, or with a marker. The other partitions go on.
	postponeFor = time.Second
)

// fieldIndexer decides when the node works on its field indexes, and on which partition. It also tells each replica whether it lacks an
// index. The engine has all of the progress, and package storage/indexing does the work.
type fieldIndexer struct {
	replicas *replicaSet
	batch    *storage.Batch // has the keeper of the indexes; it is empty whenever a method is called

	// set is the newest one that the node has heard of. While its version is 0, nothing here touches the engine.
	set fieldindex.Set

	mayBuild  bool        // the disk has room for more entries
	work      int         // left in this tick
	tasks     []fieldTask // of this tick, the most urgent first
	postponed map[ring.PartitionID]time.Duration

	// advancedAt is when a build has last taken a step, or when none was needed.
	advancedAt time.Duration
	// refusingSince has the indexes that a partition led by this node lacks, and since when.
	refusingSince map[fieldindex.ID]time.Duration
	// refusals has the last seconds in which such a partition lacked an index that has been ready.
	refusals map[fieldindex.ID]fieldindex.SecondsLog
	building bool // at the last refresh, an index was incomplete
}

// fieldTask is a pending partition. With pruning, the task is to delete the entries of dropped indexes.
type fieldTask struct {
	partition ring.PartitionID
	pruning   bool
}

// AdoptIndexes makes this node maintain a set of indexes, unless it knows a newer one. The next Turn returns its error.
func (w *Worker) AdoptIndexes(set fieldindex.Set) {
	x := &w.fields
	if set.Version <= x.set.Version {
		return
	}
	x.set = set
	w.err = cmp.Or(w.err, x.refresh())
	if w.cfg.OnIndexes != nil {
		w.cfg.OnIndexes(set)
	}
}

// loadIndexes adopts the indexes that this node's replica of the metadata group has.
func (w *Worker) loadIndexes(r engine.Reader) error {
	item, err := storage.Get(r, ring.MetaPartition, []byte(fieldindex.MetaKey))
	if errors.Is(err, engine.ErrNotFound) || err == nil && uint64(item.Version) <= w.fields.set.Version {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the definitions of the indexes: %w", err)
	}
	set, err := fieldindex.DecodeSet(item.Value, uint64(item.Version))
	if err == nil {
		w.AdoptIndexes(set)
	}
	return err
}

// RebuildFieldIndexes discards the entries of all field indexes, durably. The next ticks build them again. The next Turn returns its error.
func (w *Worker) RebuildFieldIndexes() { w.err = cmp.Or(w.err, w.fields.discard()) }

func (x *fieldIndexer) discard() error {
	if err := x.batch.FieldIndexes().Discard(); err != nil {
		return err
	}
	x.replicas.disk.sync.dirty = true
	return cmp.Or(x.replicas.syncEngine(), x.refresh())
}

// tick allows the next steps. Entries take space, so only deletions go on while the disk is nearly full.
func (x *fieldIndexer) tick(idle bool, usage DiskUsage) error {
	x.mayBuild, x.work = usage == Normal, fieldWorkBusy
	if idle {
		x.work = fieldWorkIdle
	}
	return x.refresh()
}

// refresh gives the engine the present definitions, and acts on which partitions are pending.
func (x *fieldIndexer) refresh() error {
	x.updateUninformed()
	if x.set.Version == 0 {
		return nil
	}
	keeper, logger := x.batch.FieldIndexes(), x.replicas.cfg.Logger
	stored := x.replicas.cfg.Log.Groups // with the destroyed replicas, whose deletions may not have begun
	if err := keeper.Adopt(x.set.Indexes, x.replicas.cfg.Log.Level(), stored); err != nil {
		return err
	}
	if damage := keeper.TakeDamage(); damage != nil {
		logger.Error("the field indexes are damaged; building them again", "err", damage)
	}
	x.plan()
	incomplete := slices.DeleteFunc(slices.Clone(x.set.Indexes), func(i *fieldindex.Index) bool { return keeper.Complete(i.ID) })
	if !x.building {
		x.advancedAt = x.replicas.now
	}
	if x.building || len(incomplete) > 0 {
		x.updateUnindexed(incomplete)
	}
	x.building = len(incomplete) > 0
	return nil
}

// plan sets the tasks.
func (x *fieldIndexer) plan() {
	keeper := x.batch.FieldIndexes()
	x.tasks = x.tasks[:0]
	for _, pruning := range []bool{false, true} {
		for _, p := range keeper.Pending(pruning) {
			if t := (fieldTask{p, pruning}); x.mayRun(t) {
				x.tasks = append(x.tasks, t)
			}
		}
	}
	slices.SortStableFunc(x.tasks, func(a, b fieldTask) int { return x.rank(a) - x.rank(b) })
}

// mayRun reports whether a task can take a step now. A build needs disk space, and items that no install or deletion is changing.
func (x *fieldIndexer) mayRun(t fieldTask) bool {
	switch g := x.replicas.groups[t.partition]; {
	case x.postponed[t.partition] > x.replicas.now:
		return false
	case t.pruning:
		return true
	case x.replicas.deleting(t.partition):
		return false
	default:
		return g == nil || x.mayBuild && !g.installing() // without a replica it only deletes entries
	}
}

// The classes of tasks, the most urgent first. A damaged replica comes last, since its build may fail again and again.
const (
	classBuild = iota
	classDeletion
	classDamaged
)

// rank orders the tasks by their class. Within one, a backfill that has begun comes first, because another one would make it begin again.
// Then come the partitions that this node leads, since queries wait for them.
func (x *fieldIndexer) rank(t fieldTask) int {
	g, class := x.replicas.groups[t.partition], classBuild
	if t.pruning || g == nil {
		class = classDeletion
	} else if !g.healthy() {
		class = classDamaged
	}
	switch begun, _, backfilling := x.batch.FieldIndexes().Backfill(); {
	case backfilling && t.partition == begun:
		return 3 * class
	case g != nil && g.rep.Leading():
		return 3*class + 1
	}
	return 3*class + 2
}

// busy reports whether step has something to do.
func (x *fieldIndexer) busy() bool {
	keeper := x.batch.FieldIndexes()
	return x.work > 0 && x.set.Version != 0 && (len(x.tasks) > 0 || keeper.Clearing() || x.mayBuild && keeper.Converting())
}

// pending reports whether entries are still to be written or deleted, in this tick or a later one.
func (x *fieldIndexer) pending() bool {
	keeper := x.batch.FieldIndexes()
	return x.set.Version != 0 && (keeper.Clearing() || keeper.Converting() || len(keeper.Pending(false)) > 0 || len(keeper.Pending(true)) > 0)
}

// step takes one step if the tick has work left.
func (x *fieldIndexer) step() error {
	if !x.busy() {
		return nil
	}
	x.replicas.disk.sync.dirty = true
	switch {
	case x.batch.FieldIndexes().Clearing():
		return x.clear()
	case len(x.tasks) > 0:
		return x.reconcile(x.tasks[0])
	}
	return x.convert()
}

// convert takes a step of converting the misfits from below feature.Totals. It comes last, because their indexes answer queries meanwhile.
func (x *fieldIndexer) convert() error {
	work, err := x.batch.FieldIndexes().Convert()
	x.work -= work
	return err
}

// clear takes a step of deleting discarded entries. After damage it tries again in the next tick: MarkLosses lets the engine forget that.
func (x *fieldIndexer) clear() error {
	work, err := x.batch.FieldIndexes().Clear()
	if errors.Is(err, engine.ErrCorrupt) {
		x.work = 0
		return nil
	}
	x.work -= work
	x.advancedAt = x.replicas.now
	if err != nil || x.batch.FieldIndexes().Clearing() {
		return err
	}
	return x.refresh()
}

func (x *fieldIndexer) reconcile(t fieldTask) error {
	keeper, g := x.batch.FieldIndexes(), x.replicas.groups[t.partition]
	work, err := keeper.Reconcile(t.partition, t.pruning)
	if errors.Is(err, engine.ErrCorrupt) {
		if g != nil && g.healthy() {
			g.foundDamage(err)
		}
	} else if err != nil {
		return err
	}
	x.work -= work
	if work == 0 {
		x.postponed[t.partition] = x.replicas.now + postponeFor
	} else if !t.pruning && g != nil {
		x.advancedAt = x.replicas.now
	}
	if _, _, backfilling := keeper.Backfill(); work == 0 || !backfilling {
		x.tasks = x.tasks[1:]
	}
	return nil
}
