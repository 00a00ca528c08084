package vacuum

import (
	"context"
	"maps"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
)

// survey reports how far the replicas are.
func (r *taskRun) survey(ctx context.Context) (result, error) {
	inv, err := r.inventory(ctx)
	found := result{Applied: applied(&inv), Terms: make(indexes), Served: make(indexes)}
	for _, g := range inv.Replicas {
		found.Terms[g.Partition] = g.Term
		if g.Serving {
			found.Served[g.Partition] = g.Term
		}
	}
	return found, err
}

func applied(inv *worker.Inventory) indexes {
	all := make(indexes)
	for _, g := range inv.Replicas {
		all[g.Partition] = g.Applied
	}
	return all
}

// behind returns what a task waits for if this node still has a former replica, or has not applied the indexes of the request.
func (r *taskRun) behind(_ *worker.Worker, inv *worker.Inventory) string {
	if waiting := r.leftover(slices.Sorted(maps.Keys(applied(inv)))); waiting != "" {
		return waiting
	}
	for _, g := range inv.Replicas {
		if g.Installing || g.Applied < r.Indexes[g.Partition] {
			return "catches up with " + partitionName(g.Partition)
		}
	}
	return ""
}

// leaderless returns a group for which a survey of all members may lack acknowledged writes. It has them all if a leader served in the
// highest term: that leader had applied the entries of earlier terms, and it acknowledges its own only after it has applied them.
func (r *result) leaderless(partitions int) (ring.PartitionID, bool) {
	served := func(p ring.PartitionID) bool { return r.Served[p] != 0 && r.Served[p] == r.Terms[p] }
	for p := range ring.PartitionID(partitions) {
		if !served(p) {
			return p, true
		}
	}
	return ring.MetaPartition, !served(ring.MetaPartition)
}
