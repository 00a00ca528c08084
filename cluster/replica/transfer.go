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
		if to == 0 || cmp.Or(cmp.Compare(m.Condition, best.Condition), cmp.Compare(best.Match, m.Match), cmp.Compare(id, to)) < 0 {
			to, best = id, m
		}
	})
	return to, best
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

func (r *Replica) transfer(to ID) {
	r.transferDelay, r.handingOver = transferInterval, transferInterval
	r.raw.TransferLeader(uint64(to))
}
