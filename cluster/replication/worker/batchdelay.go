package worker

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// delayed is work of a group that no client awaits. It is sent with the next work of its group, or after at most Config.BatchDelay:
//
//   - Commits of transactions whose clients have their answer (leader.commits). A request that comes for their locks ends the delay.
//   - Messages that only carry a higher commit index. Messages with entries include it, so most of these messages become
//     unnecessary. Without the delay they are half of all messages between nodes.
//
// Followers without watchers (watched.go), and with them stale reads, may therefore be behind by Config.BatchDelay.
type delayed struct {
	listed        bool              // the group is in host.delayedGroups
	since         time.Duration     // when its oldest work was delayed
	commitUpdates []*raftpb.Message // at most one for each member
}

// maxDelayedOps limits the delayed commits of one group. One more ends the delay.
const maxDelayedOps = 256

// admitCommit takes the commit of a decided transaction. If requests wait for locks it is proposed at once, followed by the
// requests that it unblocks.
func (l *leader) admitCommit(op *Op, t command.TxnID) {
	op.commits = t
	if l.g.host.cfg.BatchDelay == 0 || l.lockQueue.Waiting() > 0 || len(l.commits) >= maxDelayedOps {
		l.proposeDelayed()
		l.proposeCommit(op)
		l.recheckQueue()
		return
	}
	l.g.startDelay()
	l.commits = append(l.commits, op)
}

// proposeCommit proposes a commit. Requests proposed after it no longer wait for the transaction's locks.
func (l *leader) proposeCommit(op *Op) {
	l.lockQueue.CommitProposed(op.commits)
	l.propose(op)
}

// proposeDelayed proposes the delayed commits of a group before anything else.
func (l *leader) proposeDelayed() {
	if len(l.commits) == 0 {
		return
	}
	for _, op := range l.commits {
		l.proposeCommit(op)
	}
	l.commits = reuse(l.commits)
}

// isCommitUpdate reports whether a message only carries a higher commit index. A probe for the end of a member's log looks the
// same, and may be late as well.
func (g *group) isCommitUpdate(m *raftpb.Message) bool {
	return g.host.cfg.BatchDelay > 0 && m.GetType() == raftpb.MsgApp && len(m.GetEntries()) == 0 && g.id != ring.MetaPartition
}

// delayUpdate delays a message. It replaces an earlier one to the same member.
func (g *group) delayUpdate(m *raftpb.Message) {
	g.startDelay()
	g.delayed.removeUpdate(m.GetTo())
	g.delayed.commitUpdates = append(g.delayed.commitUpdates, m)
}

// removeUpdate drops the delayed message to a member that gets a newer one now.
func (l *delayed) removeUpdate(to uint64) {
	l.commitUpdates = slices.DeleteFunc(l.commitUpdates, func(m *raftpb.Message) bool { return m.GetTo() == to })
}

func (g *group) sendUpdates() {
	for _, m := range g.delayed.commitUpdates {
		g.send(m)
	}
	g.delayed.commitUpdates = reuse(g.delayed.commitUpdates)
}

func (g *group) hasDelayed() bool {
	return len(g.delayed.commitUpdates) > 0 || g.lead != nil && len(g.lead.commits) > 0
}

// startDelay adds a group to delayedGroups.
func (g *group) startDelay() {
	if !g.hasDelayed() {
		g.delayed.since = g.host.now
	}
	if g.delayed.listed {
		return
	}
	if len(g.host.delayedGroups) == 0 {
		g.host.delayEnd = g.host.now + g.host.cfg.BatchDelay
	}
	g.delayed.listed = true
	g.host.delayedGroups = append(g.host.delayedGroups, g)
}

// Delayed reports whether work is delayed, and when the next Turn is due for it.
func (w *Worker) Delayed() (until time.Duration, ok bool) {
	note := func(some bool, at time.Duration) {
		if some && (!ok || at < until) {
			until, ok = at, true
		}
	}
	note(len(w.delayedGroups) > 0, w.delayEnd)
	note(len(w.pass) > 0, w.groupCommit.until)
	note(w.background.congested && (w.janitor.purger.backlog > 0 || w.hasBackgroundSteps()), w.now+congestionPoll)
	return until, ok
}

// expireDelays makes the next turn send all delayed work.
func (h *host) expireDelays() {
	h.delayEnd = h.now
	for _, g := range h.delayedGroups {
		g.delayed.since = h.now - h.cfg.BatchDelay
	}
}

// endDelay ends the delay of each group that has waited for at least half of Config.BatchDelay, once the oldest delay is over. The
// other groups are likely to get work of their own. It proposes the delayed commits, and returns the groups. Their delayed messages are
// sent after the pass, since its messages may replace them.
func (h *host) endDelay() (late []*group) {
	if len(h.delayedGroups) == 0 || h.now < h.delayEnd {
		return nil
	}
	h.delayEnd = h.now + h.cfg.BatchDelay
	h.delayedGroups = slices.DeleteFunc(h.delayedGroups, func(g *group) bool {
		if g.hasDelayed() && h.now-g.delayed.since < h.cfg.BatchDelay/2 {
			h.delayEnd = min(h.delayEnd, g.delayed.since+h.cfg.BatchDelay)
			return false
		}
		g.delayed.listed, late = false, append(late, g)
		return true
	})
	for _, g := range late {
		if g.lead != nil {
			g.lead.proposeDelayed()
		}
	}
	return late
}

// reuse empties a slice and keeps its memory.
func reuse[T any](s []T) []T {
	clear(s)
	return s[:0]
}
