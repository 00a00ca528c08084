package worker

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// Watchers at a follower must not wait for Config.BatchDelay. So a follower whose changes are watched marks its answers to entries, and
// its leader sends it each new commit index at once. The mark is a Context, which raft ignores in a MsgAppResp.

// markIfWatched marks a message if it answers entries and the replica's changes are watched.
func (g *group) markIfWatched(m *raftpb.Message) {
	if until := g.host.cfg.WatchedUntil; until != nil && m.GetType() == raftpb.MsgAppResp && g.host.now < until(g.id) {
		m.Context = []byte{1}
	}
}

// noteWatched notes whether the sender of a message is watched. The answer of another member may have committed the entries already,
// so a delayed commit index is sent now.
func (l *leader) noteWatched(m *raftpb.Message) {
	if m.GetType() != raftpb.MsgAppResp {
		return
	}
	from := m.GetFrom()
	switch was, is := slices.Contains(l.watched, from), len(m.GetContext()) > 0; {
	case is && !was:
		l.watched = append(l.watched, from)
		l.g.sendUpdates()
	case was && !is:
		l.watched = slices.DeleteFunc(l.watched, func(id uint64) bool { return id == from })
	}
}

// isWatched reports whether a member's last answer to this leader was marked.
func (g *group) isWatched(member uint64) bool {
	return g.lead != nil && slices.Contains(g.lead.watched, member)
}
