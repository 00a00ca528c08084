package worker

import (
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

// CheckedVoters returns the nodes whose replicas of p a KindCheck compares: all voters. It returns nil if this node does not lead p, if
// the cluster's feature level does not allow the command, or while the members change.
func (w *Worker) CheckedVoters(p ring.PartitionID) []ring.NodeID {
	g := w.replicas.groups[p]
	if g == nil || !g.rep.Serving() || w.Level() < feature.ReplicaChecks || len(g.rep.Conf().GetVotersOutgoing()) > 0 {
		return nil
	}
	var out []ring.NodeID
	for _, v := range g.rep.Conf().GetVoters() {
		out = append(out, replica.ID(v).Node())
	}
	return out
}
