package router

import (
	"sync/atomic"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/ring"
)

// leadership is who leads a partition in a term; node 0: nobody that is known.
type leadership struct {
	node ring.NodeID
	term uint64
}

// SetState sets members and placement.
func (r *Router) SetState(s *meta.State) {
	if r.ring.Load() == nil {
		rg, err := ring.New(s.Partitions)
		if err != nil {
			panic("cluster state with an impossible number of partitions: " + err.Error()) // it was checked when the cluster formed
		}
		leaders := make([]atomic.Pointer[leadership], s.Partitions+1)
		r.leaders.Store(&leaders)
		r.ring.Store(rg)
	}
	r.state.Store(s)
}

// State is the cluster state as this node has last applied it; nil until it has any.
func (r *Router) State() *meta.State { return r.state.Load() }

// CheckMember returns ErrNotMember while the router has no State.
func (r *Router) CheckMember() error {
	if r.State() == nil {
		return ErrNotMember
	}
	return nil
}

// Ring maps keys to partitions; nil until there is a State.
func (r *Router) Ring() *ring.Ring { return r.ring.Load() }

// Partition returns the partition of a key. Error: ErrNotMember until there is a State.
func (r *Router) Partition(key []byte) (ring.PartitionID, error) {
	rg := r.ring.Load()
	if rg == nil {
		return 0, ErrNotMember
	}
	return rg.Partition(key), nil
}

// entry returns where the leader of p is noted, nil if there is no such partition.
func (r *Router) entry(p ring.PartitionID) *atomic.Pointer[leadership] {
	leaders := r.leaders.Load()
	switch {
	case leaders == nil:
		return nil
	case p == ring.MetaPartition:
		return &(*leaders)[len(*leaders)-1]
	case int(p) >= len(*leaders)-1:
		return nil
	}
	return &(*leaders)[p]
}

// Leader is the node that leads p, 0 if none is known.
func (r *Router) Leader(p ring.PartitionID) ring.NodeID {
	e := r.entry(p)
	if e == nil {
		return 0
	}
	if l := e.Load(); l != nil {
		return l.node
	}
	return 0
}

// Follows reports whether another node is known to lead a partition.
func (r *Router) Follows(p ring.PartitionID) bool {
	id := r.Leader(p)
	return id != 0 && id != r.self()
}

// Leaderless is the number of partitions without a known leader.
func (r *Router) Leaderless(s *meta.State) int {
	missing := 0
	for p := range s.Placement {
		if r.Leader(ring.PartitionID(p)) == 0 {
			missing++
		}
	}
	return missing
}

// Learn notes who leads p in term, as a member of the group has said; node 0: it knows of no leader any more. If that is wrong, the
// leader's next announcement corrects it.
func (r *Router) Learn(p ring.PartitionID, node ring.NodeID, term uint64) {
	e := r.entry(p)
	if e == nil {
		return
	}
	for {
		old := e.Load()
		if old != nil && (term < old.term || term == old.term && node == old.node) {
			return
		}
		if r.setLeader(e, old, &leadership{node, term}) {
			return
		}
	}
}

// Invalidate notes that the node called wrong does not lead p, and which node it named instead, 0 if none. What other nodes say
// about this node's leadership may be out of date, so it never changes what the worker has said with Learn.
// If wrong is 0, it notes better only if no leader is known.
func (r *Router) Invalidate(p ring.PartitionID, wrong, better ring.NodeID) {
	if better == wrong || better == r.self() {
		better = 0
	}
	e := r.entry(p)
	if e == nil {
		return
	}
	old := e.Load()
	switch {
	case old == nil:
		r.setLeader(e, nil, &leadership{node: better})
	case old.node == 0, old.node == wrong && wrong != r.self():
		r.setLeader(e, old, &leadership{better, old.term})
	}
}

// setLeader replaces an entry if it is still old.
func (r *Router) setLeader(e *atomic.Pointer[leadership], old, now *leadership) bool {
	defer r.leaderChanges.Add(1)
	return e.CompareAndSwap(old, now)
}

// ReplicaNodes are the nodes that p is placed on, the preferred leader first.
func (r *Router) ReplicaNodes(p ring.PartitionID) []ring.NodeID {
	s := r.state.Load()
	if s == nil {
		return nil
	}
	t := s.Target(p)
	if p == ring.MetaPartition {
		t = s.MetaTarget()
	}
	out := make([]ring.NodeID, 0, len(t.Voters))
	for _, id := range t.Voters {
		out = append(out, id.Node())
	}
	return out
}
