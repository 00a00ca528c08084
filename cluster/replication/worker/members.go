package worker

import (
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// Members are the present replicas of a group and those of its placement.
type Members struct {
	Current  []replica.ID // voters and learners, including those that an unfinished change adds or removes
	Target   []replica.ID
	AtTarget bool   // Current matches Target
	Epoch    uint32 // version of the placement that Target is from
}

// Has reports whether the group needs a replica now or will need it. That includes replicas of a newer placement, which the
// leader may not know yet.
func (m *Members) Has(id replica.ID) bool {
	return id.Epoch() > m.Epoch || slices.Contains(m.Current, id) || slices.Contains(m.Target, id)
}

// HasNode reports whether the group needs a replica on a node now or will need it.
func (m *Members) HasNode(id ring.NodeID) bool {
	there := func(r replica.ID) bool { return r.Node() == id }
	return slices.ContainsFunc(m.Current, there) || slices.ContainsFunc(m.Target, there)
}

// Members returns the replicas of a group that this node leads. ok is false if it does not lead. The caller must confirm the
// leadership by a Read before.
func (w *Worker) Members(p ring.PartitionID) (m Members, ok bool) {
	g := w.replicas.groups[p]
	if g == nil || !g.rep.Serving() || w.placement.state == nil {
		return Members{}, false
	}
	cs, t := g.rep.Conf(), w.placement.target(p)
	m.Epoch = w.placement.state.Epoch
	for _, id := range slices.Concat(cs.GetVoters(), cs.GetLearners(), cs.GetVotersOutgoing(), cs.GetLearnersNext()) {
		if !slices.Contains(m.Current, replica.ID(id)) {
			m.Current = append(m.Current, replica.ID(id))
		}
	}
	m.Target = slices.Concat(t.Voters, t.Learners)
	m.AtTarget = g.rep.AtTarget(t)
	return m, true
}

// NotNeeded reports whether no group needs this node: it has no replica of a partition, and no vote in the metadata group, not
// even in the outgoing half of a joint configuration.
func (w *Worker) NotNeeded() bool {
	for _, g := range w.replicas.sorted {
		cs, id := g.rep.Conf(), uint64(g.rep.ID())
		if g.id != ring.MetaPartition || slices.Contains(cs.GetVoters(), id) || slices.Contains(cs.GetVotersOutgoing(), id) {
			return false
		}
	}
	return true
}

// CheckedVoters returns the nodes whose replicas of p a KindCheck compares: all voters. It returns nil if this node does not lead p, if
// the cluster's feature level does not allow the command, or while the members change.
func (w *Worker) CheckedVoters(p ring.PartitionID) []ring.NodeID {
	g := w.replicas.groups[p]
	if g == nil || !g.rep.Serving() || len(g.rep.Conf().GetVotersOutgoing()) > 0 {
		return nil
	}
	return nodesOf(g.rep.Conf().GetVoters())
}
