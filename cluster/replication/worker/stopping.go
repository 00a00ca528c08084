package worker

import (
	"github.com/ringkv/ringkv/cluster/replication/replica"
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
		if g.lead != nil {
			w.transferForStop(g, connected)
		}
		ready = ready && !g.delaysStop(connected)
	}
	return ready
}

// transferForStop starts to transfer a leadership. One that has arrived during the stop goes to a third voter if there is one, because the
// node that it came from may be stopping too.
func (w *Worker) transferForStop(g *group, connected func(ring.NodeID) bool) {
	var third []replica.ID
	for _, v := range g.rep.Conf().GetVoters() {
		if id := replica.ID(v); id != g.rep.ID() && id != g.formerLeader && connected(id.Node()) {
			third = append(third, id)
		}
	}
	if g.rep.Term() == g.stopTerm || len(third) == 0 {
		w.TransferLeadership(g.id)
	} else if g.transferToFirst(third) {
		g.schedule()
	}
}

// delaysStop reports whether a stop would leave the outcome of a write unknown, or the group without a leader. A replica that reaches no
// majority can change neither by waiting.
func (g *group) delaysStop(connected func(ring.NodeID) bool) bool {
	voters, up := nodesOf(g.rep.Conf().GetVoters()), make(map[ring.NodeID]bool)
	for _, id := range voters {
		up[id] = id == g.host.cfg.Node || connected(id)
	}
	if !replica.HasQuorum(voters, up) {
		return false
	}
	if g.rep.HasPending(func(t replica.Tag) bool { return t != nil }) {
		return true
	}
	mayLead := g.rep.Leading() || g.rep.Status().Role == "candidate"
	return mayLead && len(voters) > 1 && g.rep.Term() < g.stopTerm+stopTerms
}
