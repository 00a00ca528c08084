package replica

// rest saves the ticks of a follower that hears its leader. Until the election timeout a tick only raises raft's count of ticks since
// the leader's last message, and the next one resets that. With a thousand groups these ticks are a third of an idle node's CPU time.
type rest struct {
	limit int // ticks that may be withheld; 0: the replica does not rest
	owed  int // ticks that raft has not got
}

// Resting reports whether the last Tick was withheld from raft, so that it cannot have caused a Ready.
func (r *Replica) Resting() bool { return r.rest.owed > 0 }

// beginRest is called when raft has got a message of its matched leader.
func (r *Replica) beginRest(term uint64) {
	if term == r.term {
		r.rest = rest{limit: r.electionTicks - 1}
	}
}

// tickRaft passes a tick to raft, unless the replica rests.
func (r *Replica) tickRaft() {
	if r.rest.owed < r.rest.limit && !r.Leading() {
		r.rest.owed++
		return
	}
	r.endRest()
	r.awaitCampaign()
	r.raw.Tick()
	r.ledTicks++
}

// AlignHeartbeats has a leader send its heartbeats when the node's count of ticks is a multiple of their interval. So all groups of a
// node share one frame to each other node. It is called after Tick, and gives the raft of a new leader up to one interval of ticks early.
func (r *Replica) AlignHeartbeats(ticks int) {
	for r.Leading() && ticks%r.heartbeatTicks == 0 && r.ledTicks%r.heartbeatTicks != 0 {
		r.tickRaft()
	}
}

// endRest gives raft the ticks that were withheld. It comes before each call that may read or reset raft's count.
func (r *Replica) endRest() {
	for range r.rest.owed {
		r.raw.Tick()
	}
	r.rest = rest{}
}
