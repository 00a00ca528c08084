package replica

import "go.etcd.io/raft/v3"

// Status describes a replica for operators.
type Status struct {
	Role   string // leader, follower, candidate or learner
	Term   uint64
	Commit uint64
	Lag    uint64 // entries that the slowest member lacks (leader), or that are committed and not applied (others)
}

// Status returns the replica's status.
func (r *Replica) Status() Status {
	b := r.raw.BasicStatus()
	s := Status{Role: "follower", Term: b.GetTerm(), Commit: b.GetCommit()}
	s.Lag = s.Commit - min(s.Commit, r.applied)
	switch b.RaftState {
	case raft.StateLeader:
		s.Role = "leader"
		last := r.lastIndex()
		r.Members(func(_ ID, m Member) { s.Lag = max(s.Lag, last-min(last, m.Match)) })
	case raft.StateCandidate, raft.StatePreCandidate:
		s.Role = "candidate"
	default:
		for _, l := range r.conf.GetLearners() {
			if ID(l) == r.id {
				s.Role = "learner"
			}
		}
	}
	return s
}
