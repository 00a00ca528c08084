package worker

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/storage/layout"
)

// skipped is what a replica needs to compact its log while it is halted.
type skipped struct {
	last      uint64 // the last committed entry that raft has handed out
	lastConf  uint64 // the last configuration among those
	compacted uint64 // the highest index up to which a leader has compacted its log
}

// note is called for each committed entry, applied or not.
func (s *skipped) note(e *raftpb.Entry) {
	if s.last = e.GetIndex(); e.GetType() != raftpb.EntryNormal {
		s.lastConf = s.last
	}
}

// tellCompaction lets a heartbeat to a halted member say how far this log is compacted. That is in Vote, which raft ignores there.
func (g *group) tellCompaction(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgHeartbeat && g.rep.ConditionOf(replica.ID(m.GetTo())) == replica.Halted {
		m.Vote = new(g.host.cfg.Log.FirstIndex(g.id) - 1)
	}
}

// noteCompaction keeps what tellCompaction has sent. It is true whether or not the sender still leads.
func (g *group) noteCompaction(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgHeartbeat {
		g.skipped.compacted = max(g.skipped.compacted, m.GetVote())
	}
}

// haltedTo returns the index up to which a halted replica deletes entries that it has not applied. It keeps them while they fit into its
// share: with them its state can still catch up, and tell which of its keys are current. Beyond that it deletes those that a leader has
// compacted. Some replica has synced their effects, and has the log that follows.
//
// The replica restarts with the configuration in its Meta. So it deletes nothing after it has skipped another one.
func (r *logRetention) haltedTo(g *group) uint64 {
	losses := g.host.cfg.Losses
	if g.skipped.compacted == 0 || r.log.Bytes(g.id) <= r.share || g.installing() || g.pins > 0 {
		return 0
	}
	if losses == nil || !slices.ContainsFunc(losses.Lost(), layout.PartitionRange(g.id).Overlaps) {
		return 0 // without the mark, a restart would take the gap for lost entries
	}
	if m := g.storedMeta(); m.Conf != nil && g.skipped.lastConf > m.Applied {
		return 0
	}
	return min(g.skipped.last, g.skipped.compacted, r.log.CompactionIndex(g.id, r.share/4*3))
}
