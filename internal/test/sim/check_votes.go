package sim

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// noteVote remembers the last vote that a replica of n has given, to another or to itself.
func (n *node) noteVote(p ring.PartitionID, m *raftpb.Message) {
	switch {
	case m.GetType() == raftpb.MsgVote:
		n.votes[p] = raftlog.HardState{Replica: m.GetFrom(), Term: m.GetTerm(), Vote: m.GetFrom()}
	case m.GetType() == raftpb.MsgVoteResp && !m.GetReject():
		n.votes[p] = raftlog.HardState{Replica: m.GetFrom(), Term: m.GetTerm(), Vote: m.GetTo()}
	}
}

// checkVotes checks at a start that no replica has forgotten its vote. It could vote again in that term, but two leaders of one term
// are too rare to wait for.
func (n *node) checkVotes() {
	if bugs := &n.w.cfg.Bugs; bugs.FS != nil || bugs.Restart != nil {
		return // these must show in what clients see
	}
	for _, p := range n.log.Groups() {
		has, _ := n.log.HardState(p)
		gave, ok := n.votes[p]
		if ok && has.Replica == gave.Replica && (has.Term < gave.Term || has.Term == gave.Term && has.Vote != gave.Vote) {
			n.w.violate("partition %d: node %s has forgotten its vote of term %d; its log has term %d", p, n.name, gave.Term, has.Term)
		}
	}
}
