package worker

import (
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/leaders"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

const (
	// sickTickEvery slows the election timeout of a sick node's replicas, so that the other voters campaign first.
	sickTickEvery = 3
	// A sick leader has oustAfter ticks to hand over. Then its followers campaign, and again after every oustEvery ticks.
	oustAfter = 50
	oustEvery = 100
	// handOverEvery is how long a sick leader waits after its election, and between two attempts to hand over. It is no number of
	// ticks, since a worker that waits for its disk misses most of them.
	handOverEvery = 3 * time.Second
)

// Advise reports which nodes are sick, ascending, and which partitions are to be led by another node than the placement prefers.
// The worker keeps both.
func (w *Worker) Advise(sick []ring.NodeID, moved map[ring.PartitionID]ring.NodeID) {
	w.placement.advice = leaders.Advice{Sick: sick, Moved: moved}
}

// neededVoters returns the voters of a group, without the sick ones if it can spare them.
func (e *elections) neededVoters(g *group) []uint64 {
	voters := g.rep.Conf().GetVoters()
	if len(e.placement.advice.Sick) == 0 || !e.canSpareSick(g) {
		return voters
	}
	return slices.DeleteFunc(slices.Clone(voters), func(v uint64) bool { return e.placement.advice.IsSick(replica.ID(v).Node()) })
}

// canSpareSick reports whether a majority of a group's voters can lead it without the sick ones: they stay in the group, have disk
// space, and one of them reaches the others. This node must reach them too.
func (e *elections) canSpareSick(g *group) bool {
	voters, placed := g.rep.Conf().GetVoters(), e.placement.target(g.id).Voters
	able := slices.DeleteFunc(slices.Clone(voters), func(v uint64) bool {
		id := replica.ID(v).Node()
		stays := slices.ContainsFunc(placed, func(p replica.ID) bool { return p.Node() == id })
		return !stays || e.placement.advice.IsSick(id) || slices.Contains(e.placement.lowDisk, id) || !e.reach.connected(e.node, id)
	})
	return slices.ContainsFunc(able, func(v uint64) bool { return 2*e.reach.members(replica.ID(v).Node(), able) > len(voters) })
}

// yieldsElections reports whether this node is sick, and the group can elect a leader without it.
func (e *elections) yieldsElections(g *group) bool {
	return e.placement.advice.IsSick(e.node) && !g.rep.Leading() && e.canSpareSick(g)
}

// tickReplica advances raft's clock. A replica that yields elections still campaigns in the end, in case the others cannot win.
func (e *elections) tickReplica(g *group) {
	if e.ticks%sickTickEvery == 0 || !e.yieldsElections(g) {
		g.rep.Tick()
	}
	g.rep.AlignHeartbeats(e.ticks)
	if e.placement.advice.IsSick(e.node) && g.rep.Leading() && e.now >= g.handOverAt {
		g.handOverAt = e.now + handOverEvery
		g.rep.SkipReconfigureDelay()
	}
}

// oustSickLeader treats a sick leader like a lost one if it does not hand over, as when its messages get lost. PreVote makes the
// campaigns fail unless a majority does the same.
func (e *elections) oustSickLeader(g *group) {
	lead := g.rep.Leader().Node()
	switch {
	case lead == 0:
	case !e.placement.advice.IsSick(lead) || e.placement.advice.IsSick(e.node):
		g.oustAt = 0
	case g.oustAt == 0:
		g.oustAt = e.ticks + oustAfter
	case e.ticks >= g.oustAt && g.healthy() && e.canSpareSick(g):
		g.oustAt = e.ticks + oustEvery
		g.leaderLost = leaderLost{
			node: lead, term: g.rep.Term(), from: e.ticks, until: e.ticks + 2*e.electionTicks, electionTicks: firstElectionTicks,
		}
	}
}
