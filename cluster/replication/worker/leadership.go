package worker

import (
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/leaders"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// Led calls fn for every group that this node leads.
func (w *Worker) Led(fn func(p ring.PartitionID, term uint64)) {
	for _, g := range w.replicas.sorted {
		if g.rep.Leading() {
			fn(g.id, g.rep.Term())
		}
	}
}

// Leader returns the node that leads p as the replica here knows it, 0 if there is none.
func (w *Worker) Leader(p ring.PartitionID) ring.NodeID {
	if g := w.replicas.groups[p]; g != nil {
		return g.rep.Leader().Node()
	}
	return 0
}

// TransferLeadership starts to transfer the leadership of a group, if this node has it. It reports whether it has.
func (w *Worker) TransferLeadership(p ring.PartitionID) bool {
	g := w.replicas.groups[p]
	if g == nil || g.lead == nil {
		return false
	}
	w.elections.transferAway(g)
	g.schedule()
	return true
}

// transferAway starts to transfer a leadership to any voter, if possible to one that is neither sick nor light. It
// reports whether it did.
func (e *elections) transferAway(g *group) bool {
	if (len(e.placement.advice.Sick) > 0 || e.placement.weights != nil) && g.rep.Leading() {
		voters := g.rep.Conf().GetVoters()
		var ranked []replica.ID
		for _, id := range e.placement.rankedTarget(g.id).Voters {
			if i := slices.Index(nodesOf(voters), id.Node()); i >= 0 {
				id = replica.ID(voters[i]) // a voter keeps its ID if it loses its place and gets it back
			}
			if id != g.rep.ID() && !e.placement.advice.IsSick(id.Node()) {
				ranked = append(ranked, id)
			}
		}
		if g.transferToFirst(ranked) {
			return true
		}
	}
	return g.rep.TransferLeadership()
}

// transferToFirst starts to transfer a leadership to the first of some voters that can take it, and reports whether it did. It tries the
// unindexed ones last.
func (g *group) transferToFirst(voters []replica.ID) bool {
	indexed := slices.DeleteFunc(slices.Clone(voters), g.rep.Unindexed)
	for _, id := range append(indexed, voters...) {
		if g.rep.TransferLeadershipTo(id) {
			return true
		}
	}
	return false
}

// Reachability lists, for each node that has reported them, the nodes to which it has connections.
type Reachability map[ring.NodeID][]ring.NodeID

const (
	yieldAfter = 50  // ticks without a change before leaders act on Reachability
	yieldEvery = 600 // ticks between two such transfers of one group
)

// SetReachability reports a change. The worker keeps r.
func (w *Worker) SetReachability(r Reachability) {
	w.elections.reach, w.elections.reachSince = r, w.ticks
}

// connected reports whether two nodes can exchange messages. It assumes so if neither has reported otherwise.
func (r Reachability) connected(a, b ring.NodeID) bool {
	lacks := func(from, to ring.NodeID) bool {
		others, known := r[from]
		return known && !slices.Contains(others, to)
	}
	return a == b || !lacks(a, b) && !lacks(b, a)
}

// members counts the replicas that a node reaches, its own included.
func (r Reachability) members(id ring.NodeID, replicas []uint64) int {
	n := 0
	for _, v := range replicas {
		if r.connected(id, replica.ID(v).Node()) {
			n++
		}
	}
	return n
}

// unelectable returns the nodes of the voters that reach no majority.
func (r Reachability) unelectable(voters []uint64) []ring.NodeID {
	return slices.DeleteFunc(nodesOf(voters), func(id ring.NodeID) bool { return 2*r.members(id, voters) > len(voters) })
}

// audience is the members of a group that its leader should reach. Raft messages are not relayed, so the others get no entries.
type audience struct{ voters, learners []uint64 }

// audienceOf leaves out sick learners, and sick voters if the group can spare them.
func (e *elections) audienceOf(g *group) audience {
	isSick := func(v uint64) bool { return e.placement.advice.IsSick(replica.ID(v).Node()) }
	a := audience{e.neededVoters(g), g.rep.Conf().GetLearners()}
	if slices.ContainsFunc(a.learners, isSick) {
		a.learners = slices.DeleteFunc(slices.Clone(a.learners), isSick)
	}
	return a
}

// score says how much of an audience a node reaches. One voter counts for more than all learners.
func (r Reachability) score(id ring.NodeID, a audience) int {
	return r.members(id, a.voters)*(len(a.learners)+1) + r.members(id, a.learners)
}

// bestVoter returns the voter that reaches the most members, 0 if that is the one on node self. It only considers voters that
// self reaches, that have reported their connections and are not on an excluded node.
func (r Reachability) bestVoter(self ring.NodeID, a audience, excluded []ring.NodeID) replica.ID {
	best, most := replica.ID(0), r.score(self, a)
	for _, v := range a.voters {
		id := replica.ID(v)
		if _, known := r[id.Node()]; !known || !r.connected(self, id.Node()) || slices.Contains(excluded, id.Node()) {
			continue
		}
		if n := r.score(id.Node(), a); n > most {
			best, most = id, n
		}
	}
	return best
}

// transferToReachable transfers the leadership to the voter that reaches the most members, if this node has reached fewer for
// yieldAfter. It reports whether it did. Sick members do not count, and lead only if the others cannot work together.
func (e *elections) transferToReachable(g *group) bool {
	if e.reach == nil || e.ticks-e.reachSince < yieldAfter || e.ticks < g.yieldNext {
		return false
	}
	excluded := e.placement.lowDisk
	for _, v := range g.rep.Conf().GetVoters() {
		if id := replica.ID(v); g.rep.Unindexed(id) && !g.rep.Unindexed(g.rep.ID()) { // it would refuse queries, and hand the leadership back
			excluded = append(slices.Clip(excluded), id.Node())
		}
	}
	best := e.reach.bestVoter(e.node, e.audienceOf(g), excluded)
	if best == 0 || !g.rep.TransferLeadershipTo(best) {
		return false
	}
	g.yieldNext = e.ticks + yieldEvery
	e.logger.Debug("transferring the leadership to a node that reaches more members", "partition", g.id, "to", best)
	return true
}

// leadTarget returns the group's target. It omits the preferred leader if that node reaches fewer members than this one, and
// for yieldEvery after a lasting network partition. For so long the preferred leader could not give the leadership away again,
// and a node that restarts behind the partition would have no leader that it reaches.
func (e *elections) leadTarget(g *group) replica.Target {
	t := e.placement.rankedTarget(g.id)
	if g.lead != nil && len(g.lead.copies) > 0 {
		t.AnyLeader = true // another leader would start the copy again
	}
	if light := e.lightLeaders(t); light != nil {
		t.Avoid = slices.Concat(t.Avoid, light)
	}
	if e.reach == nil || len(t.Voters) == 0 {
		return t
	}
	if g.rep.Unindexed(g.rep.ID()) { // it yields to any indexed voter that is not avoided
		t.Avoid = slices.Concat(t.Avoid, e.reach.unelectable(g.rep.Conf().GetVoters()))
	}
	a := e.audienceOf(g)
	reachesFewer := func(id replica.ID) bool {
		return e.reach.score(id.Node(), a) < e.reach.score(e.node, a)
	}
	if slices.Contains(t.Avoid, e.node) {
		for _, id := range t.Voters {
			if reachesFewer(id) { // it would hand the leadership back
				t.Avoid = append(slices.Clip(t.Avoid), id.Node())
			}
		}
	}
	if t.AnyLeader {
		return t
	}
	cut := reachesFewer(t.Voters[0])
	if cut && e.ticks-e.reachSince >= yieldAfter {
		g.preferNext = e.ticks + yieldEvery
	}
	t.AnyLeader = cut || e.ticks < g.preferNext
	return t
}

// lightLeaders returns the light voters of a target if this node is one of them, and should hand its leadership to any other. It keeps one
// for which it is preferred, as in a placement of an older build: the others would hand that back. A sick node yields to light ones too.
func (e *elections) lightLeaders(t replica.Target) []ring.NodeID {
	light := leaders.Light(e.placement.weights, t.Voters)
	if !slices.Contains(light, e.node) || e.placement.advice.IsSick(e.node) {
		return nil
	}
	preferred := slices.IndexFunc(t.Voters, func(id replica.ID) bool { return !slices.Contains(t.LowDisk, id.Node()) })
	if !t.AnyLeader && preferred >= 0 && t.Voters[preferred].Node() == e.node {
		return nil
	}
	return light
}
