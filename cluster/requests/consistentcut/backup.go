// Package consistentcut reads the whole cluster as of one moment, in the order of transactions, without stopping it. DESIGN.md says why
// the views of several nodes show one moment.
//
// The package has no network and no clock of its own, so package sim checks the same code.
package consistentcut

import (
	"maps"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
)

// Cut is the first round: it collects which nodes hold which partitions. The second round begins once, when all partitions are
// reported. What a node reports later belongs to a leadership that began later, so its log may have more than the views.
type Cut struct {
	partitions int
	leaders    map[ring.PartitionID]leader
	complete   bool
}

type leader struct {
	node ring.NodeID
	worker.Led
}

// NewCut begins the first round for a cluster with this many partitions.
func NewCut(partitions int) *Cut {
	return &Cut{partitions: partitions, leaders: make(map[ring.PartitionID]leader)}
}

// Held notes that a node holds its proposals, and what it leads. Of two nodes that believe to lead a partition the one with the
// higher term counts. When every partition is reported, Held returns which partitions each node must view, in ascending order. It
// returns nil before and ever after.
func (c *Cut) Held(node ring.NodeID, led []worker.Led) map[ring.NodeID][]worker.Led {
	if c.complete {
		return nil
	}
	for _, l := range led {
		if known, ok := c.leaders[l.Partition]; !ok || l.Term > known.Term {
			c.leaders[l.Partition] = leader{node, l}
		}
	}
	if _, missing := c.Missing(); missing {
		return nil
	}
	c.complete = true
	shares := make(map[ring.NodeID][]worker.Led)
	for _, p := range slices.Sorted(maps.Keys(c.leaders)) {
		l := c.leaders[p]
		shares[l.node] = append(shares[l.node], l.Led)
	}
	return shares
}

// Missing returns the first partition that no node has reported, false if there is none.
func (c *Cut) Missing() (ring.PartitionID, bool) {
	for p := range ring.PartitionID(c.partitions) {
		if _, ok := c.leaders[p]; !ok {
			return p, true
		}
	}
	return 0, false
}
