package worker

import (
	"cmp"
	"log/slog"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/raftlog"
)

const (
	campaignTicks      = 3 // how long one voter campaigns before it is the next one's turn
	firstElectionTicks = 2 // ticks that the first election may take; each later one may take twice as long
)

// elections decides when the replicas of a node campaign before their election timeout, and to whom its leaders hand over. It only
// chooses among what raft allows, so safety does not depend on it.
type elections struct {
	*workerTime
	node                          ring.NodeID
	electionTicks, heartbeatTicks int
	placement                     *placement
	logger                        *slog.Logger

	reach      Reachability
	reachSince int // tick of the last change
}

// leaderLost schedules campaigns in a group whose leader's node has disconnected, or whose leader has sent nothing since this node
// started. So the group need not wait for the election timeout. The voters on other nodes campaign in turn. If a majority still hears the
// leader, PreVote makes the campaigns fail, and nothing changes. The zero value means that no loss is known.
type leaderLost struct {
	node          ring.NodeID // of the lost leader
	reconnected   bool
	term          uint64 // the turns count from the start of this term
	from          int    // tick at which the first turn starts
	until         int    // tick at which the election timeout takes over
	electionTicks int    // ticks that the next election may take
}

// campaigner returns whose turn it is at a tick, 0 if the turns have not started. Voters campaign in the order of the
// placement, which spreads the groups of a lost node over the others. Nodes with different versions of the placement may
// disagree about the order. So after an election without a winner the order is that of the replica IDs.
//
// The voter last leaves out its first turn, so that all others have theirs before it. The order stays, since they do not know of that.
func (l *leaderLost) campaigner(tick int, voters []uint64, placed []replica.ID, last replica.ID) replica.ID {
	if tick < l.from {
		return 0
	}
	var ids []replica.ID
	for _, v := range voters {
		if id := replica.ID(v); id.Node() != l.node {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return 0
	}
	if l.electionTicks > firstElectionTicks {
		placed = nil
	}
	slices.SortFunc(ids, byPlace(placed))
	turn := (tick - l.from) / campaignTicks
	if id := ids[turn%len(ids)]; id != last || turn >= len(ids) || len(ids) == 1 {
		return id
	}
	return 0
}

// byPlace orders voters as their nodes are placed. Those without a place come last, in the order of their IDs.
func byPlace(placed []replica.ID) func(a, b replica.ID) int {
	place := func(id replica.ID) uint { // the maximum for voters without a place
		return uint(slices.IndexFunc(placed, func(p replica.ID) bool { return p.Node() == id.Node() }))
	}
	return func(a, b replica.ID) int { return cmp.Or(cmp.Compare(place(a), place(b)), cmp.Compare(a, b)) }
}

// unknownNode is leaderLost.node after a start, when the leader is not known.
const unknownNode ring.NodeID = math.MaxUint32

// awaitLeaders is called when the node starts. If the leader of a group sends nothing within a heartbeat interval, the whole cluster
// has probably restarted, and the voters campaign in turn. In a new cluster nobody leads, so they begin at once.
func (e *elections) awaitLeaders(groups []*group, log *raftlog.Log) {
	for _, g := range groups {
		wait := e.heartbeatTicks + 1
		if state, _ := log.HardState(g.id); state.Term == firstTerm && state.Vote == 0 {
			wait = 0
		}
		g.leaderLost = leaderLost{
			node: unknownNode, term: g.rep.Term(), from: e.ticks + wait, until: e.ticks + e.electionTicks, electionTicks: firstElectionTicks,
		}
	}
}

// noteTransferee presumes that the candidate of a leadership transfer wins. A stopping leader exits as soon as it has seen that candidate,
// and campaigns because of its exit would only spoil the election.
func (g *group) noteTransferee(m *raftpb.Message) {
	switch {
	case m.GetType() == raftpb.MsgTimeoutNow && m.GetTerm() >= g.rep.Term():
		g.presumedLeader = g.rep.ID()
	case m.GetType() == raftpb.MsgVote && m.GetTerm() > g.rep.Term() && len(m.GetContext()) > 0: // raft marks only these votes
		g.presumedLeader = replica.ID(m.GetFrom())
	}
}

// NodeDisconnected reports that the connection to a node broke. Groups that the node led elect another leader. Groups that this
// node leads do not count on the node for a reconfiguration until it answers again.
//
// After a power loss the connection breaks late, so a group may have reached its election timeout and split its votes by then. Its voters
// campaign in turn too, which spares it a second timeout.
func (w *Worker) NodeDisconnected(id ring.NodeID) {
	for _, g := range w.replicas.sorted {
		if g.lead != nil {
			g.rep.NodeDisconnected(id)
		}
		lead, term := g.rep.LatestLeader() // includes messages that arrived since the last turn
		switch {
		case g.install != nil:
			continue
		case g.leaderLost.node == id && lead == 0:
			g.leaderLost.reconnected, g.leaderLost.from = false, min(g.leaderLost.from, w.ticks)
		case cmp.Or(lead, g.presumedLeader).Node() == id:
			g.leaderLost = leaderLost{
				node: id, term: term, from: w.ticks, until: w.ticks + w.cfg.ElectionTicks, electionTicks: firstElectionTicks,
			}
		default:
			continue
		}
		g.rep.ForgetLeader()
		w.elections.campaign(g)
		g.schedule()
	}
}

// NodeConnected reports that the connection to a node was re-established. If the node still leads, its next heartbeat says so.
// So the campaigns pause for one heartbeat interval.
func (w *Worker) NodeConnected(id ring.NodeID) {
	for _, g := range w.replicas.sorted {
		if g.leaderLost.node == id {
			g.leaderLost.reconnected, g.leaderLost.from = true, w.ticks+w.cfg.HeartbeatTicks+1
		}
	}
}

// tickLeaderLost continues the campaigns of a group until it has a leader or the election timeout takes over.
//
// Voters may notice the loss at different ticks, campaign at the same time, and split the votes. So the turns start anew with
// each new term, after time for the election to end.
func (e *elections) tickLeaderLost(g *group) {
	l, lead := &g.leaderLost, g.rep.Leader()
	switch {
	case l.node == 0:
	case e.ticks >= l.until, lead != 0 && (lead.Node() != l.node || l.reconnected):
		*l = leaderLost{}
	case lead != 0: // a message that the lost leader had sent before has arrived late
		g.rep.ForgetLeader()
		e.campaign(g)
	case g.rep.Term() != l.term:
		l.term, l.from, l.electionTicks = g.rep.Term(), e.ticks+l.electionTicks, 2*l.electionTicks
	default:
		e.campaign(g)
	}
}

// campaign starts an election if it is this replica's turn. It repeats that at every tick of the turn: voters that have not
// noticed the loss yet, even if only for a millisecond, refuse their vote. Sick nodes get no turn if the others suffice. An unindexed
// replica comes last, because it would refuse queries until it has handed over.
func (e *elections) campaign(g *group) {
	var last replica.ID
	if g.rep.Unindexed(g.rep.ID()) {
		last = g.rep.ID()
	}
	if g.leaderLost.campaigner(e.ticks, e.neededVoters(g), e.placement.rankedTarget(g.id).Voters, last) == g.rep.ID() {
		g.rep.Campaign()
	}
}
