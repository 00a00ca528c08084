package replica

import "slices"

// A replica is unindexed while it lacks a field index that has been ready. As a leader it would refuse all queries of that index. So it
// gets no leadership from an indexed leader, and transfers its own to an indexed voter. It votes like any other replica, and may win an
// election.

// unindexedFlag stands beside the condition in the answers of an unindexed replica.
const unindexedFlag = 1 << 8

// SetUnindexed sets whether this replica is unindexed. It reports that to its leader.
func (r *Replica) SetUnindexed(unindexed bool) {
	if unindexed && r.Leading() && r.unindexedTerm != r.term { // once in each term, since queries fail meanwhile
		r.unindexedTerm = r.term
		r.SkipReconfigureDelay()
	}
	if !unindexed {
		r.unindexedTerm = 0
	}
	r.unindexed = unindexed
}

// SetUninformed sets whether this replica's node has yet to learn which indexes there are. Its leader takes it for unindexed meanwhile.
func (r *Replica) SetUninformed(uninformed bool) { r.uninformed = uninformed }

func (r *Replica) reportsUnindexed() bool { return r.unindexed || r.uninformed }

// Unindexed reports whether this replica is unindexed, or whether another member has last reported that.
func (r *Replica) Unindexed(id ID) bool { return r.unindexedMembers[id] || id == r.id && r.unindexed }

// mayLead reports whether the leader may transfer its leadership to a member. If its disk is nearly full, writes come before queries.
func (r *reconfigurer) mayLead(id ID) bool {
	return r.caughtUp(id) && (!r.members[id].Unindexed || r.members[r.self].Unindexed || r.lowDisk(r.self))
}

// indexedSubstitute returns the voter that should lead instead of an unindexed leader. It returns 0 if the leader is indexed, or if no
// voter can lead.
func (r *reconfigurer) indexedSubstitute() ID {
	if !r.members[r.self].Unindexed {
		return 0
	}
	for _, id := range slices.Concat(r.target.Voters, r.voters) { // last those that are to leave
		if !r.members[id].Unindexed && !r.avoided(id) && !r.lowDisk(id) && r.voter(id) && r.caughtUp(id) {
			return id
		}
	}
	return 0
}
