package worker

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
)

// updateUninformed tells each replica whether this node has yet to learn which indexes there are. A new node may get its partitions before
// its replica of the metadata group.
func (x *fieldIndexer) updateUninformed() {
	uninformed := x.set.Version == 0 && x.replicas.placement.state == nil
	for _, g := range x.replicas.sorted {
		g.rep.SetUninformed(uninformed && g.id != ring.MetaPartition)
	}
}

// updateUnindexed tells each replica whether it lacks an index that has been ready, and notes which indexes this node refuses as a leader.
// Only the partitions that queries ask count. If the prefix of an index has a complete tag, that is one partition.
func (x *fieldIndexer) updateUnindexed(incomplete []*fieldindex.Index) {
	refusing := make(map[fieldindex.ID]time.Duration)
	groups := x.replicas.sorted
	unindexed := make([]bool, len(groups))
	for _, index := range incomplete {
		lacks := x.batch.FieldIndexes().Lacks(index.ID)
		hasBeenReady := x.set.HasBeenReady(index.ID)
		asked := ring.WithPrefix(index.Prefix, x.replicas.placement.partitions())
		refuses := false
		for i, g := range groups {
			if lacks(g.id) && asked(g.id) {
				unindexed[i] = unindexed[i] || hasBeenReady
				refuses = refuses || g.rep.Leading()
			}
		}
		if refuses {
			refusing[index.ID] = cmp.Or(x.refusingSince[index.ID], x.replicas.now)
		}
	}
	for i, g := range groups {
		g.rep.SetUnindexed(unindexed[i])
	}
	x.refusingSince = refusing
	x.logRefusals()
}

// logRefusals adds the present second to the refusals, and forgets the indexes that are dropped.
func (x *fieldIndexer) logRefusals() {
	logs := make(map[fieldindex.ID]fieldindex.SecondsLog)
	for _, index := range x.set.Indexes {
		logs[index.ID] = x.refusals[index.ID]
		if _, refusing := x.refusingSince[index.ID]; refusing && x.set.HasBeenReady(index.ID) {
			logs[index.ID] = logs[index.ID].With(x.replicas.now)
		}
	}
	x.refusals = logs
}

// IndexProgress returns how far this node is with each index that it knows, without Bytes and Misfits. led are the partitions to count
// those in.
func (w *Worker) IndexProgress() (progress []fieldindex.Progress, led []ring.PartitionID) {
	groups := slices.DeleteFunc(slices.Clone(w.replicas.sorted), func(g *group) bool { return g.id == ring.MetaPartition })
	for _, index := range w.fields.set.Indexes {
		progress = append(progress, w.fields.progress(index.ID, groups))
	}
	for _, g := range groups {
		if g.rep.Leading() {
			led = append(led, g.id)
		}
	}
	return progress, led
}

func (x *fieldIndexer) progress(id fieldindex.ID, groups []*group) fieldindex.Progress {
	keeper, now := x.batch.FieldIndexes(), x.replicas.now
	begun, visited, backfilling := keeper.Backfill()
	out := fieldindex.Progress{ID: id, Percent: 100, Refusals: x.refusals[id].At(now)}
	lacks := keeper.Lacks(id)
	var all, done uint64
	var built []int
	for _, g := range groups {
		keys := g.part.Meta().Keys + 1 // an empty partition takes a step too
		all += keys
		if !lacks(g.id) {
			done += keys
			built = append(built, int(g.id))
			continue
		}
		out.Lacking++
		if backfilling && g.id == begun {
			done += min(visited, keys-1)
		}
	}
	if out.Lacking > 0 {
		out.Built = fieldindex.PartitionsOf(built...)
		out.Percent, out.StalledFor = int(100*done/all), now-x.advancedAt
	}
	if since, refusing := x.refusingSince[id]; refusing && out.Lacking > 0 {
		out.RefusingFor = max(now-since, 1)
	}
	return out
}
