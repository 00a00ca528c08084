package replica

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// Intervals in ticks. A transfer takes a round trip or, if the transferee does not answer, an election timeout. A new leader
// waits for transferInterval before it transfers the leadership to the preferred leader, which may have just given it away in
// order to stop.
const (
	stepInterval     = 2  // between two steps
	idleInterval     = 10 // between two checks if there is nothing to do
	transferInterval = 30
)

// Reconfigure takes the next step towards the target, if this replica leads and the last step had time to take effect. It
// reports whether it took a step.
func (r *Replica) Reconfigure(t Target) bool {
	if r.stepDelay > 0 || r.awaitingCampaign > 0 || !r.Serving() {
		return false
	}
	r.stepDelay = stepInterval
	if r.stuckInJointConfig() {
		return r.raw.ProposeConfChange(&raftpb.ConfChangeV2{}) == nil
	}
	m := NextAction(r.id, r.conf, r.members(), r.recent.older, t)
	switch {
	case m.Change != nil:
		return r.raw.ProposeConfChange(m.Change) == nil
	case m.Transfer != 0 && r.transferDelay == 0:
		r.transfer(m.Transfer)
		return true
	}
	r.stepDelay = idleInterval
	return false
}

// stuckInJointConfig reports whether the group is in a joint configuration that raft will not leave. raft proposes to leave it
// when it has applied an entry, but drops the proposal during a leadership transfer. If the transfer then fails, an idle group
// applies no further entry.
func (r *Replica) stuckInJointConfig() bool {
	return len(r.conf.GetVotersOutgoing()) > 0 && r.applied == r.lastIndex()
}

// SkipReconfigureDelay makes the next Reconfigure act at once, after an urgent change of the target.
func (r *Replica) SkipReconfigureDelay() { r.stepDelay, r.transferDelay = 0, 0 }

// AtTarget reports whether this replica leads and the group's members match the target. The epochs of their placement may
// differ.
func (r *Replica) AtTarget(t Target) bool {
	t = t.withPresentIDs(r.conf, func(ID) bool { return true })
	return r.Leading() && len(r.conf.GetVotersOutgoing()) == 0 &&
		sameMembers(r.conf.GetVoters(), t.Voters) && sameMembers(r.conf.GetLearners(), t.Learners)
}

func sameMembers(have []uint64, want []ID) bool {
	return len(have) == len(want) && !slices.ContainsFunc(want, func(id ID) bool { return !slices.Contains(have, uint64(id)) })
}

// Members calls fn for every member that this leader replicates to, itself included, in no particular order.
func (r *Replica) Members(fn func(id ID, m Member)) {
	r.raw.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		fn(ID(id), Member{
			Match: p.Match, Active: p.RecentActive, Replicating: p.State == tracker.StateReplicate, Condition: r.conditions[ID(id)],
			Unindexed: r.Unindexed(ID(id)),
		})
	})
}

func (r *Replica) members() map[ID]Member {
	out := make(map[ID]Member)
	r.Members(func(id ID, m Member) { out[id] = m })
	return out
}
