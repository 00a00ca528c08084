package worker

import (
	"cmp"
	"fmt"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// Inventory describes the replicas. The next Turn returns its error.
func (w *Worker) Inventory() Inventory {
	w.err = cmp.Or(w.err, w.fields.refresh()) // an installation or a deletion may have ended since the last tick
	inv := Inventory{Indexing: !w.indexer.complete() || w.fields.pending(), Retiring: w.cfg.Log.Retiring(), Rewinds: w.replicas.rewinds}
	for _, g := range w.replicas.sorted {
		inv.Standby = inv.Standby || g.part.Standby()
		inv.Replicas = append(inv.Replicas, InventoryReplica{
			Partition: g.id, Condition: g.rep.Condition(), Installing: g.installing() || g.pins > 0, Serving: g.rep.Serving(),
			Term: g.rep.Term(), Clock: g.clockNow(), Applied: g.rep.AppliedIndex(), Dispensable: g.dispensable(),
		})
	}
	return inv
}

func (g *group) dispensable() uint64 {
	index := min(g.durable, g.rep.AppliedIndex())
	if g.pins > 0 {
		index = min(index, g.pinned)
	}
	if g.rep.Leading() { // raft would send a snapshot to a member whose acknowledgement was lost
		g.rep.Members(func(_ replica.ID, m replica.Member) { index = min(index, m.Match) })
	}
	if g.lead != nil {
		for node := range g.lead.copies {
			index = min(index, g.lead.copies.creditedTo(node))
		}
	}
	return index
}

// CutLog deletes the entries of each replica up to its index, and has the next turns delete all files that contain them. It does nothing
// and returns false unless all these entries are dispensable. The next Turn returns its error.
func (w *Worker) CutLog(indexes map[ring.PartitionID]uint64) bool {
	for _, g := range w.replicas.sorted {
		if index, ok := indexes[g.id]; !ok || w.err != nil || g.halted() || g.installing() || g.dispensable() < index {
			return false
		}
	}
	for _, g := range w.replicas.sorted {
		w.disk.batch.Compact(g.id, indexes[g.id])
	}
	err := w.disk.writeRecord(false)
	if err == nil {
		err = w.cfg.Log.StartSegment()
	}
	if err != nil {
		w.err = fmt.Errorf("cut the raft log: %w", err)
	}
	w.disk.retention.reclaiming = true
	return err == nil
}
