package router

import (
	"slices"

	"github.com/ringkv/ringkv/ring"
)

// Share is the partitions to ask one node for, ascending. Node is 0 if none is known.
type Share struct {
	Node       ring.NodeID
	Partitions []ring.PartitionID
}

// allShares is the shares of all partitions after so many changes of leaders.
type allShares struct {
	changes uint64
	shares  []Share
}

// Shares divides partitions among the nodes that Pick returns at an attempt. nil stands for all partitions of the ring; that costs
// nothing for each partition while the leaders are known and stay. This node's own share comes first. The caller must not change the
// result.
func (r *Router) Shares(partitions []ring.PartitionID, attempt int) []Share {
	if partitions != nil {
		return r.divide(partitions, attempt)
	}
	changes := r.leaderChanges.Load() // first: a change during the division makes it outdated
	if all := r.shares.Load(); all != nil && all.changes == changes {
		return all.shares
	}
	s := r.State()
	if s == nil {
		return nil
	}
	partitions = make([]ring.PartitionID, s.Partitions)
	for i := range partitions {
		partitions[i] = ring.PartitionID(i)
	}
	known := r.Leaderless(s) == 0
	shares := r.divide(partitions, attempt)
	if known {
		r.shares.Store(&allShares{changes, shares})
	}
	return shares
}

func (r *Router) divide(partitions []ring.PartitionID, attempt int) (shares []Share) {
	for i, p := range partitions {
		to := r.Pick(p, false, attempt+i)
		at := slices.IndexFunc(shares, func(s Share) bool { return s.Node == to })
		if at < 0 {
			at, shares = len(shares), append(shares, Share{Node: to})
		}
		shares[at].Partitions = append(shares[at].Partitions, p)
	}
	if own := slices.IndexFunc(shares, func(s Share) bool { return s.Node == r.self() }); own > 0 {
		shares[0], shares[own] = shares[own], shares[0]
	}
	return shares
}
