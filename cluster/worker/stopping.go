package worker

import (
	"slices"

	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/ring"
)

// stopTerms limits the elections that a group may go through before its stopping replica gives up. A leadership may leave, return because
// the placement prefers this node, and leave again. If the other voters stop too, it would go back and forth for ever.
const stopTerms = 3

// PrepareStop readies the node for a graceful stop. The caller repeats it until it reports that Close would harm no request. connected
// says whether this node reaches another one.
//
// From the first call on, every write that is not proposed yet fails with replica.ErrDropped, so its client retries. Proposed writes are
// still answered, even if the next leader commits them. Each call starts to transfer the leaderships that this node has at that time.
func (w *Worker) PrepareStop(connected func(ring.NodeID) bool) (ready bool) {
	if !w.leaders.stopping {
		w.leaders.stopping = true
		for _, g := range w.replicas.sorted {
			g.stopTerm = g.rep.Term()
		}
	}
	w.TransferLeaderships()
	return !slices.ContainsFunc(w.replicas.sorted, func(g *group) bool { return g.delaysStop(connected) })
}

// delaysStop reports whether a stop would leave the outcome of a write unknown, or the group without a leader. A replica that is cut off
// from the other voters can change neither by waiting.
func (g *group) delaysStop(connected func(ring.NodeID) bool) bool {
	others := slices.DeleteFunc(nodesOf(g.rep.Conf().GetVoters()), func(id ring.NodeID) bool { return id == g.host.cfg.Node })
	writing := g.rep.HasPending(func(t replica.Tag) bool { return t != nil })
	if !slices.ContainsFunc(others, connected) {
		return writing && len(others) == 0
	}
	role := g.rep.Status().Role
	return writing || (role == "leader" || role == "candidate") && g.rep.Term() < g.stopTerm+stopTerms
}
