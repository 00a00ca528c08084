package membership

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/ring"
)

// This file judges a change of the number of replicas: what forbids it, and what an operator should know first. It is pure.
//
// No data depends on these rules: a leader removes voters only while a majority of the remaining ones is healthy and has caught up
// (replica.NextAction). The rules refuse changes that would stall, or leave partitions more fragile than their number promises.

// countChange leads from the State Now to Next, which has another number of replicas. Nodes that only Next has count as healthy.
type countChange struct {
	Now, Next *meta.State
	Figures   map[ring.NodeID]*health.Figures // of the members that have answered just now
	// EndsMoves is set if the number falls while replicas move. Then neither low disks nor damage forbid the change: the copies may be what
	// fills the disks, and a repair needs space.
	EndsMoves bool
}

// Check returns a meta.ErrReplicasRefused with the reason and the remedy, or nil.
func (c countChange) Check() error {
	var down, full, damaged []string
	unequal := false
	for _, n := range c.Now.Present() {
		f := c.Figures[n.ID]
		if f == nil {
			if slices.ContainsFunc(groups(c.Next), func(g []replica.ID) bool { return replica.IsOn(g, n.ID) }) {
				down = append(down, n.Name)
			}
			continue
		}
		if f.DiskLevel > 0 && len(c.gains(n.ID)) > 0 {
			full = append(full, n.Name)
		}
		if f.DamagedReplicas > 0 {
			damaged = append(damaged, n.Name)
		}
		unequal = unequal || len(f.UnequalPartitions) > 0
	}
	switch {
	case len(down) > 0:
		return refuse("partitions would depend on nodes that are down or do not answer: %s. Start them, or remove those that won't come back", down)
	case len(full) > 0 && !c.EndsMoves:
		return refuse("nodes that would get replicas have too little disk space: %s. Free space there first", full)
	case len(damaged) > 0 && !c.EndsMoves:
		return refuse(`nodes have damaged replicas: %s. Wait until these are replaced; "ringkv status" says what to do`, damaged)
	case unequal:
		return fmt.Errorf(`%w: the replicas of a partition are not equal. Wait until they are; "ringkv status" says what to do`, meta.ErrReplicasRefused)
	}
	return nil
}

func refuse(format string, nodes []string) error {
	slices.Sort(nodes)
	return fmt.Errorf("%w: %s", meta.ErrReplicasRefused, fmt.Sprintf(format, strings.Join(nodes, ", ")))
}

// Warnings says what the change costs in tolerance of failures, and which disks may not hold it. size returns the bytes of a partition.
func (c countChange) Warnings(size func(ring.PartitionID) int64) []string {
	var out []string
	switch n := c.Next.Replicas; {
	case n == 1:
		out = append(out, "Each key would have one replica. If a disk is lost or damaged, so are its keys.")
	case n == 2:
		out = append(out, "A partition needs both of 2 replicas. If any one node fails, some keys are unavailable.")
	case n%2 == 0:
		out = append(out, fmt.Sprintf("%d replicas tolerate no more failed nodes than %d.", n, n-1))
	}
	for _, n := range c.Now.Present() {
		var bytes int64
		for _, p := range c.gains(n.ID) {
			bytes += size(p)
		}
		if f := c.Figures[n.ID]; f != nil && bytes > max(0, f.DiskFree-f.DiskReserve) {
			out = append(out, fmt.Sprintf("%s would receive more data than its disk has room for, unless that compresses. Free space there first.", n.Name))
		}
	}
	return out
}

// gains returns the partitions that get a replica on a node.
func (c countChange) gains(id ring.NodeID) []ring.PartitionID {
	var out []ring.PartitionID
	for p, next := range c.Next.Placement {
		if replica.IsOn(next, id) && !replica.IsOn(c.Now.Placement[p], id) {
			out = append(out, ring.PartitionID(p))
		}
	}
	return out
}

// groups returns the voters of all partitions and of the metadata group.
func groups(s *meta.State) [][]replica.ID {
	return append(slices.Clip(s.Placement), s.MetaVoters)
}
