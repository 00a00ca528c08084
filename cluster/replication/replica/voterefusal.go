package replica

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// A refused vote names the last entry that the voter has applied: its index in Index and Commit, its term in LogTerm. raft leaves
// these fields unset and ignores them. Build 7b4ae13 sets only Commit and LogTerm, and its LogTerm may be that of a replaced entry.
// So a refusal without Index is not believed.
//
// Without them a group may never find a leader: A leader that is removed by a joint change steps down once it has applied the
// end of the change. If the other members did not learn that this was committed, they still need the vote of the old leader. It
// refuses, since its log is longer than theirs. With its applied index they can commit the end of the change themselves.

// explainRefusals adds the last applied entry to the refused votes among msgs. raft's commit index would not do: its entry may be
// only in raft's memory, while the log still has an older entry at that index.
func (r *Replica) explainRefusals(msgs []*raftpb.Message) {
	for _, m := range msgs {
		if refusesVote(m) && r.appliedTerm > 0 {
			m.Index, m.Commit, m.LogTerm = new(r.applied), new(r.applied), new(r.appliedTerm)
		}
	}
}

func refusesVote(m *raftpb.Message) bool {
	t := m.GetType()
	return m.GetReject() && (t == raftpb.MsgVoteResp || t == raftpb.MsgPreVoteResp)
}

// learnFromRefusal commits up to the voter's applied index if this replica has the same entry, and hence all entries before it.
// raft accepts a commit index only from a leader. So this passes in a MsgApp without entries, and then makes raft forget that
// leader. raft compares Index and LogTerm of a MsgApp with its whole log, including entries that are not on disk yet. The comparison
// with the disk only keeps useless messages from ending an election.
func (r *Replica) learnFromRefusal(m *raftpb.Message) {
	s := r.raw.BasicStatus()
	if s.RaftState == raft.StateLeader || s.Lead != raft.None || m.GetIndex() <= s.GetCommit() {
		return
	}
	if term, err := r.view.Term(m.GetIndex()); err != nil || term != m.GetLogTerm() {
		return
	}
	_ = r.raw.Step(&raftpb.Message{
		Type: raftpb.MsgApp.Enum(), To: m.To, From: m.From, Term: new(s.GetTerm()), Index: m.Index, LogTerm: m.LogTerm, Commit: m.Index,
	})
	r.ForgetLeader()
	if s.RaftState != raft.StateFollower {
		r.Campaign() // the message has ended the election; raft refuses while a committed configuration is not applied
	}
}
