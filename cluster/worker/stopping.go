package worker

import (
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
	ready = true
	for _, g := range w.replicas.sorted {
		if g.lead != nil && !g.transferOnward(connected) {
			w.TransferLeadership(g.id)
		}
		ready = ready && !g.delaysStop(connected)
	}
	return ready
}

// transferOnward transfers a leadership that has arrived during the stop. It avoids the node that it came from, which may be stopping
// too. It reports false if the leadership is an older one, or if no third voter is connected.
func (g *group) transferOnward(connected func(ring.NodeID) bool) (responsible bool) {
	if g.rep.Term() == g.stopTerm {
		return false
	}
	for _, v := range g.rep.Conf().GetVoters() {
		id := replica.ID(v)
		if id == g.rep.ID() || id == g.formerLeader || !connected(id.Node()) {
			continue
		}
		responsible = true
		if g.rep.TransferLeadershipTo(id) {
			g.schedule()
			break
		}
	}
	return responsible
}

// delaysStop reports whether a stop would leave the outcome of a write unknown, or the group without a leader. A replica that reaches no
// majority can change neither by waiting.
func (g *group) delaysStop(connected func(ring.NodeID) bool) bool {
	voters, up := nodesOf(g.rep.Conf().GetVoters()), make(map[ring.NodeID]bool)
	for _, id := range voters {
		up[id] = id == g.host.cfg.Node || connected(id)
	}
	role := g.rep.Status().Role
	handsOver := (role == "leader" || role == "candidate") && len(voters) > 1 && g.rep.Term() < g.stopTerm+stopTerms
	return replica.HasQuorum(voters, up) && (handsOver || g.rep.HasPending(func(t replica.Tag) bool { return t != nil }))
}
