package worker

import (
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// stopTerms limits the elections that a group may go through before its stopping replica gives up. A leadership may leave, return because
// the placement prefers this node, and leave again. If the other voters stop too, it would go back and forth for ever.
const stopTerms = 3

// PrepareStop readies the node for a graceful stop. The caller repeats it until it reports that Close would harm no request. connected
// says whether this node has a direct connection to another one.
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
	var others []replica.ID
	for _, v := range g.rep.Conf().GetVoters() {
		switch id := replica.ID(v); {
		case id == g.rep.ID():
		case connected(id.Node()):
			others = append(others, id)
		default:
			g.rep.Unreachable(id) // its last answer may have arrived after the loss of its node, and no transfer must wait for it
		}
	}
	if w.transferToIndexed(g, others) {
		return
	}
	if third := g.thirdVoters(others); len(third) == 0 {
		w.TransferLeadership(g.id)
	} else if g.transferToFirst(third) {
		g.schedule()
	}
}

// thirdVoters returns some voters without the former leader if the leadership has arrived during the stop, and otherwise none.
func (g *group) thirdVoters(voters []replica.ID) []replica.ID {
	if g.rep.Term() == g.stopTerm {
		return nil
	}
	return replica.Without(voters, g.formerLeader)
}

// transferToIndexed keeps the leadership from the unindexed voters, which would refuse queries. It starts a transfer to one of the others,
// or waits for one: in the first ticks of a term, an unindexed voter may be the only one that has answered. Writes wait meanwhile, so it
// gives up after an election timeout. It reports false then, and if the group has no such choice.
func (w *Worker) transferToIndexed(g *group, connected []replica.ID) bool {
	indexed := slices.DeleteFunc(slices.Clone(connected), func(id replica.ID) bool {
		return g.rep.Unindexed(id) || g.rep.ConditionOf(id) != replica.Healthy
	})
	if len(indexed) == 0 || !slices.ContainsFunc(connected, g.rep.Unindexed) {
		return false
	}
	if g.lead.awaitsIndexedUntil == 0 {
		g.lead.awaitsIndexedUntil = w.ticks + w.cfg.ElectionTicks
	}
	waits := w.ticks < g.lead.awaitsIndexedUntil
	if third := g.thirdVoters(indexed); len(third) > 0 && waits {
		indexed = third
	}
	slices.SortFunc(indexed, byPlace(w.placement.rankedTarget(g.id).Voters))
	if g.transferToFirst(indexed) {
		g.schedule()
		return true
	}
	return waits
}

// delaysStop reports whether a stop would leave the outcome of a write unknown, or the group without a leader. A replica that reaches no
// majority can change neither by waiting. In a joint configuration it needs one of the former voters too.
func (g *group) delaysStop(connected func(ring.NodeID) bool) bool {
	voters, former := nodesOf(g.rep.Conf().GetVoters()), nodesOf(g.rep.Conf().GetVotersOutgoing())
	up := make(map[ring.NodeID]bool)
	for _, id := range slices.Concat(voters, former) {
		up[id] = id == g.host.cfg.Node || connected(id)
	}
	if !replica.HasQuorum(voters, up) || len(former) > 0 && !replica.HasQuorum(former, up) {
		return false
	}
	if g.rep.HasPending(func(t replica.Tag) bool { return t != nil }) {
		return true
	}
	role := g.rep.Status().Role // unlike Leading, it counts the votes that have arrived in this turn
	mayLead := role == "leader" || role == "candidate"
	return mayLead && len(replica.Without(voters, g.host.cfg.Node)) > 0 && g.rep.Term() < g.stopTerm+stopTerms
}
