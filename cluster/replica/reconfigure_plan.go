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
// The steps are: add a missing replica as a learner; once the learners have caught up, make them voters and remove surplus
// voters by one joint change; transfer the leadership. The next leader removes the old one. Every step needs a majority of the
// present voters, so a wrong target costs work, never data.
func NextAction(self ID, cs *raftpb.ConfState, members map[ID]Member, last uint64, t Target) Action {
	if len(cs.GetVotersOutgoing()) > 0 || len(t.Voters) == 0 {
		return Action{} // raft or Reconfigure leaves the joint configuration first
	}
	r := reconfigurer{
		self: self, cs: cs, members: members, last: last,
		target: t.withPresentIDs(cs, func(id ID) bool { return members[id].Active }),
	}
	if id, ok := r.missing(); ok {
		return Action{Change: change(raftpb.ConfChangeAddLearnerNode, id)}
	}
	if cc := r.replaceVoters(); cc != nil {
		return Action{Change: cc}
	}
	return Action{Transfer: r.transferee()}
}

// reconfigurer computes the next action of the leader self.
type reconfigurer struct {
	self    ID
	cs      *raftpb.ConfState
	members map[ID]Member
	last    uint64
	target  Target
}

func (r *reconfigurer) voter(id ID) bool   { return slices.Contains(r.cs.GetVoters(), uint64(id)) }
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

// replaceVoters promotes learners that have caught up, and removes members outside the target. It removes old voters only when
// all voters of the target can take over, so the group never has fewer voters than before, and only if the remaining ones have
// a majority that has caught up.
func (r *reconfigurer) replaceVoters() *raftpb.ConfChangeV2 {
	cc := &raftpb.ConfChangeV2{}
	settled := 0
	for _, id := range r.target.Voters {
		switch {
		case r.voter(id):
			settled++
		case r.caughtUp(id):
			settled++
			cc.Changes = append(cc.Changes, single(raftpb.ConfChangeAddNode, id))
		}
	}
	all := settled == len(r.target.Voters) && r.remainingQuorum()
	for _, v := range r.cs.GetVoters() {
		if id := ID(v); all && id != r.self && !slices.Contains(r.target.Voters, id) {
			cc.Changes = append(cc.Changes, r.demoteOrDrop(id))
		}
	}
	for _, l := range r.cs.GetLearners() {
		if !r.target.Holds(ID(l)) {
			cc.Changes = append(cc.Changes, single(raftpb.ConfChangeRemoveNode, ID(l)))
		}
	}
	if len(cc.Changes) == 0 {
		return nil
	}
	return cc
}

// remainingQuorum reports whether a majority of the remaining voters has caught up. A dead node keeps its place in the target
// if there is no other node for it. Then the surplus voter is still needed.
func (r *reconfigurer) remainingQuorum() bool {
	stay := r.target.Voters
	if !slices.Contains(stay, r.self) {
		stay = append(slices.Clone(stay), r.self)
	}
	ready := 0
	for _, id := range stay {
		if r.caughtUp(id) {
			ready++
		}
	}
	return 2*ready > len(stay)
}

func (r *reconfigurer) demoteOrDrop(id ID) *raftpb.ConfChangeSingle {
	if slices.Contains(r.target.Learners, id) {
		return single(raftpb.ConfChangeAddLearnerNode, id)
	}
	return single(raftpb.ConfChangeRemoveNode, id)
}

// transferee returns the voter that should become leader, 0 if none.
func (r *reconfigurer) transferee() ID {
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
		if id != r.self && r.voter(id) && r.caughtUp(id) {
			return id
		}
		if stay {
			return 0 // a leader with a place only yields to the preferred leader
		}
	}
	return 0
}

func (r *reconfigurer) avoided(id ID) bool { return slices.Contains(r.target.Avoid, id.Node()) }

// substitute returns the voter that should lead instead of an avoided one, 0 if none can.
func (r *reconfigurer) substitute() ID {
	for _, id := range r.target.Voters {
		if !r.avoided(id) && !r.lowDisk(id) && r.voter(id) && r.caughtUp(id) {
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
