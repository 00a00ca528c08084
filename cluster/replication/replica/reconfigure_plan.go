package replica

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/ring"
)

// Target is the placement of a group: the members that it should have. Voters[0] is the preferred leader unless AnyLeader is
// set.
type Target struct {
	Voters    []ID
	Learners  []ID
	AnyLeader bool
	// LowDisk are nodes whose disks are nearly full. They get no new replicas, and no leadership if another voter can take it.
	LowDisk []ring.NodeID
	// Avoid are nodes that should not lead. A leader on one of them yields to the first voter that can lead and is on none. They
	// should be the last of Voters.
	Avoid []ring.NodeID
	// Down are nodes that have been dead for --dead-after. They stay in the target if there are no other nodes for their replicas. A
	// voter that is both down and removed does not wait for a replacement that is down.
	Down []ring.NodeID
	// Removed are the nodes that an operator is removing from the cluster.
	Removed []ring.NodeID
	// Zones has the zone of each node, even of one that has left. Nodes without a zone share one, as in ring.Place.
	Zones map[ring.NodeID]string
}

// Holds reports whether the target contains id.
func (t Target) Holds(id ID) bool {
	return slices.Contains(t.Voters, id) || slices.Contains(t.Learners, id)
}

// withPresentIDs replaces IDs of the target by those of present members on the same nodes. They differ if a node loses its
// place and gets it back before the group has been reconfigured. The replica of the newer epoch could not be created beside the
// old one.
//
// A learner that does not answer is not counted. Its node may have destroyed it, and would never accept its ID again.
func (t Target) withPresentIDs(cs *raftpb.ConfState, heard func(ID) bool) Target {
	present := make(map[ring.NodeID]ID)
	for _, id := range cs.GetLearners() {
		if heard(ID(id)) {
			present[ID(id).Node()] = ID(id)
		}
	}
	for _, id := range cs.GetVoters() {
		present[ID(id).Node()] = ID(id)
	}
	resolve := func(ids []ID) []ID {
		out := slices.Clone(ids)
		for i, id := range out {
			if have, ok := present[id.Node()]; ok {
				out[i] = have
			}
		}
		return out
	}
	t.Voters, t.Learners = resolve(t.Voters), resolve(t.Learners)
	return t
}

// Member is what a leader knows of a member.
type Member struct {
	Match       uint64 // last index known to be durable there
	Active      bool   // it has answered within the last election timeout
	Replicating bool   // raft's StateReplicate: it gets entries at once, not probes or a snapshot
	Condition   Condition
	Unindexed   bool // it lacks a field index that has been ready
}

// fit reports whether a member is healthy and at most maxLag entries behind last.
func (m Member) fit(last uint64) bool {
	return m.Active && m.Replicating && m.Match+maxLag >= last && m.Condition == Healthy
}

// Action is a step of a reconfiguration. At most one field is set.
type Action struct {
	Change   *raftpb.ConfChangeV2
	Transfer ID
}

// maxLag is how many entries a learner may lack to be promoted, and a voter to become leader. The newest ones do not count (recentIndex).
const maxLag = 64

// NextAction returns the next step from the present members towards the target. It returns the zero Action if there is none or
// if the group has to wait.
//
// The steps are: add a missing replica as a learner; change the voters (nextVoters); transfer the leadership. A leader never
// removes itself: the next one does that. Every step needs a majority of the present voters, so a wrong target costs work,
// never data.
func NextAction(self ID, cs *raftpb.ConfState, members map[ID]Member, last uint64, t Target) Action {
	if len(cs.GetVotersOutgoing()) > 0 || len(t.Voters) == 0 {
		return Action{} // raft or Reconfigure leaves the joint configuration first
	}
	r := reconfigurer{
		self: self, cs: cs, members: members, last: last,
		target: t.withPresentIDs(cs, func(id ID) bool { return members[id].Active }),
		voters: make([]ID, len(cs.GetVoters())),
	}
	for i, id := range cs.GetVoters() {
		r.voters[i] = ID(id)
	}
	if id, ok := r.missing(); ok {
		return Action{Change: change(raftpb.ConfChangeAddLearnerNode, id)}
	}
	if changes := r.changesTo(r.nextVoters(self)); len(changes) > 0 {
		return Action{Change: &raftpb.ConfChangeV2{Changes: changes}}
	}
	if to := r.transferee(); to != 0 {
		return Action{Transfer: to}
	}
	return Action{Transfer: r.interimLeader()}
}

// reconfigurer computes the next action of the leader self.
type reconfigurer struct {
	self    ID
	cs      *raftpb.ConfState
	members map[ID]Member
	last    uint64
	target  Target
	voters  []ID // those of cs
}

func (r *reconfigurer) voter(id ID) bool   { return slices.Contains(r.voters, id) }
func (r *reconfigurer) learner(id ID) bool { return slices.Contains(r.cs.GetLearners(), uint64(id)) }

func (r *reconfigurer) lowDisk(id ID) bool { return slices.Contains(r.target.LowDisk, id.Node()) }

// caughtUp reports whether id is healthy and at most maxLag entries behind.
func (r *reconfigurer) caughtUp(id ID) bool { return id == r.self || r.members[id].fit(r.last) }

// missing returns the first replica of the target that is no member and can be added.
func (r *reconfigurer) missing() (ID, bool) {
	for _, id := range append(slices.Clone(r.target.Voters), r.target.Learners...) {
		if !r.voter(id) && !r.learner(id) && !r.lowDisk(id) {
			return id, true
		}
	}
	return 0, false
}

// changesTo returns the changes that make next the voters, and that remove the learners outside the target. raft applies several
// changes through a joint configuration, which needs a majority of the present voters and one of next. So it survives every failure
// that both survive.
func (r *reconfigurer) changesTo(next []ID) []*raftpb.ConfChangeSingle {
	var changes []*raftpb.ConfChangeSingle
	for _, id := range Without(next, r.voters...) {
		changes = append(changes, single(raftpb.ConfChangeAddNode, id))
	}
	for _, id := range Without(r.voters, next...) {
		changes = append(changes, r.demoteOrDrop(id))
	}
	for _, l := range r.cs.GetLearners() {
		if !r.target.Holds(ID(l)) {
			changes = append(changes, single(raftpb.ConfChangeRemoveNode, ID(l)))
		}
	}
	return changes
}

func (r *reconfigurer) demoteOrDrop(id ID) *raftpb.ConfChangeSingle {
	if slices.Contains(r.target.Learners, id) {
		return single(raftpb.ConfChangeAddLearnerNode, id)
	}
	return single(raftpb.ConfChangeRemoveNode, id)
}

// transferee returns the voter that should become leader, 0 if none.
func (r *reconfigurer) transferee() ID {
	if id := r.indexedSubstitute(); id != 0 {
		return id
	}
	stay := slices.Contains(r.target.Voters, r.self) && !r.lowDisk(r.self)
	if stay && r.avoided(r.self) {
		return r.substitute()
	}
	if stay && r.target.AnyLeader {
		return 0
	}
	for _, id := range r.target.Voters {
		if r.lowDisk(id) {
			continue
		}
		if id != r.self && r.voter(id) && r.mayLead(id) {
			return id
		}
		if stay {
			return 0 // a leader with a place only yields to the preferred leader
		}
	}
	return 0
}

// interimLeader returns a voter that can take the step which this leader cannot, because it removes this leader. It returns 0 if there
// is none. A nearly full disk is the last choice, but no obstacle: otherwise a new node could not relieve three full ones.
//
// For example, a1 leads a1 b1 c1, the target is a2 b2 c2, and only a2 has caught up. It can only replace a1, so b1 leads for that step.
func (r *reconfigurer) interimLeader() ID {
	if slices.Contains(r.target.Voters, r.self) {
		return 0
	}
	var lastChoice ID
	for _, id := range r.voters {
		if !r.mayLead(id) || slices.Contains(r.nextVoters(id), r.self) {
			continue
		}
		if !r.lowDisk(id) && !r.avoided(id) {
			return id
		}
		lastChoice = id
	}
	return lastChoice
}

func (r *reconfigurer) avoided(id ID) bool { return slices.Contains(r.target.Avoid, id.Node()) }

// substitute returns the voter that should lead instead of an avoided one, 0 if none can.
func (r *reconfigurer) substitute() ID {
	for _, id := range r.target.Voters {
		if !r.avoided(id) && !r.lowDisk(id) && r.voter(id) && r.mayLead(id) {
			return id
		}
	}
	return 0
}

func single(t raftpb.ConfChangeType, id ID) *raftpb.ConfChangeSingle {
	return &raftpb.ConfChangeSingle{Type: t.Enum(), NodeId: new(uint64(id))}
}

func change(t raftpb.ConfChangeType, id ID) *raftpb.ConfChangeV2 {
	return &raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{single(t, id)}}
}
