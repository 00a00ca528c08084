package replica

import "go.etcd.io/raft/v3/raftpb"

// Condition is the state of a replica's data on disk. A higher one is worse. In each of them the replica votes, stores entries and
// may win an election: its log may be the only one with all committed entries. The numbers are on the wire.
type Condition uint8

// The conditions.
const (
	Healthy Condition = iota
	Damaged           // a part of the data is lost or suspect, but entries are still applied
	Halted            // no entries are applied until the data is replaced
)

// Condition returns what SetCondition has set.
func (r *Replica) Condition() Condition { return r.condition }

// ConditionOf returns the condition that another member has last reported to this leader.
func (r *Replica) ConditionOf(id ID) Condition { return r.conditions[id] }

// SetCondition sets the condition. The replica reports it to its leader, which then neither transfers the leadership to it nor
// counts on it when it removes another voter.
func (r *Replica) SetCondition(c Condition) { r.condition = c }

// answersLeader reports whether a message carries the condition of its sender. That is in Vote, which raft ignores in these messages.
func answersLeader(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgAppResp || m.GetType() == raftpb.MsgHeartbeatResp
}

func (r *Replica) reportCondition(msgs []*raftpb.Message) {
	report := uint64(r.condition)
	if r.reportsUnindexed() {
		report |= unindexedFlag
	}
	if report == uint64(Healthy) {
		return
	}
	for _, m := range msgs {
		if answersLeader(m) {
			m.Vote = new(report)
		}
	}
}

// noteCondition keeps the condition that another member reports.
func (r *Replica) noteCondition(m *raftpb.Message) {
	if !answersLeader(m) {
		return
	}
	from := ID(m.GetFrom())
	if condition := m.GetVote() &^ unindexedFlag; condition != uint64(Healthy) {
		r.conditions[from] = Condition(min(condition, uint64(Halted)))
	} else if len(r.conditions) > 0 {
		delete(r.conditions, from)
	}
	if m.GetVote()&unindexedFlag != 0 {
		r.unindexedMembers[from] = true
	} else if len(r.unindexedMembers) > 0 {
		delete(r.unindexedMembers, from)
	}
}

// HealthierVoter reports whether this replica leads, and a voter in a better condition can take the leadership.
func (r *Replica) HealthierVoter() bool {
	if r.condition == Healthy || !r.Leading() {
		return false
	}
	to, m := r.bestTransferee()
	return to != 0 && m.Condition < r.condition && m.Replicating
}

// Skip takes the place of Applied and ApplyConf in a halted replica. raft still gets new configurations, so that the replica never
// campaigns among outdated members. A replica that has lost its configuration has no voters, and never campaigns.
func (r *Replica) Skip(e *raftpb.Entry) error {
	if e.GetType() == raftpb.EntryNormal || len(r.conf.GetVoters()) == 0 {
		return nil
	}
	_, err := r.ApplyConf(e)
	return err
}
