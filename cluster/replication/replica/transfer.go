package replica

import (
	"cmp"
	"slices"
)

// TransferLeadership starts to transfer the leadership to the voter in the best condition that has the most entries. It returns
// false if this replica does not lead or no other voter is active.
func (r *Replica) TransferLeadership() bool {
	if !r.Leading() {
		return false
	}
	to, _ := r.bestTransferee()
	if to == 0 {
		return false
	}
	r.transfer(to)
	return true
}

// bestTransferee returns the active voter that should lead next, 0 if there is none.
func (r *Replica) bestTransferee() (to ID, best Member) {
	r.Members(func(id ID, m Member) {
		if id == r.id || !m.Active || !slices.Contains(r.conf.GetVoters(), uint64(id)) {
			return
		}
		if to == 0 || cmp.Or(compareTransferees(m, best), cmp.Compare(id, to)) < 0 {
			to, best = id, m
		}
	})
	return to, best
}

// compareTransferees orders the better one first. A member whose node has just disconnected is still active, but no longer replicating.
func compareTransferees(a, b Member) int {
	switch {
	case a.Condition != b.Condition:
		return cmp.Compare(a.Condition, b.Condition)
	case a.Replicating && !b.Replicating:
		return -1
	case b.Replicating && !a.Replicating:
		return 1
	case !a.Unindexed && b.Unindexed:
		return -1
	case !b.Unindexed && a.Unindexed:
		return 1
	}
	return cmp.Compare(b.Match, a.Match)
}

// TransferLeadershipTo starts to transfer the leadership to a voter. It returns false and does nothing if the voter has not
// caught up or is damaged.
func (r *Replica) TransferLeadershipTo(to ID) bool {
	if !r.Leading() || !slices.Contains(r.conf.GetVoters(), uint64(to)) || !r.members()[to].fit(r.recent.older) {
		return false
	}
	r.transfer(to)
	return true
}

// HandingOver reports whether this replica has started to transfer its leadership lately.
func (r *Replica) HandingOver() bool { return r.handingOver > 0 }

// transfer starts a leadership transfer, unless one is under way to a member that is still replicating. That member may already be
// campaigning, and two candidates can leave the group without a leader for an election timeout.
func (r *Replica) transfer(to ID) {
	r.transferDelay, r.handingOver = transferInterval, transferInterval
	first := ID(r.raw.BasicStatus().LeadTransferee)
	if first == 0 && r.awaitingCampaign > 0 {
		first = r.transferee
	}
	if first != 0 && r.members()[first].Replicating {
		return
	}
	r.raw.TransferLeader(uint64(to))
}

// awaitCampaign stops proposals and other transfers for an election timeout once the transferee has all entries, which is when raft tells
// it to campaign. It runs before each tick of raft, because a tick may end the transfer.
//
// raft counts that timeout from the start of the transfer, and then accepts proposals again. But a transferee with a slow disk may need most
// of it to catch up, and campaign after its end. It would then depose the leader, and lose the election because it lacks the new entries.
// The group would have no leader for another election timeout, or for several if the votes split.
//
// Rejected: letting the deposed leader campaign at once. It cannot know whether the transferee has won, and often deposes the winner.
func (r *Replica) awaitCampaign() {
	if !r.HandingOver() {
		return
	}
	to := ID(r.raw.BasicStatus().LeadTransferee)
	awaited := to == r.transferee && r.awaitingCampaign > 0
	if to != 0 && !awaited && r.members()[to].Match == r.lastIndex() {
		r.transferee, r.awaitingCampaign = to, r.electionTicks
	}
}
