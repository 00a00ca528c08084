package worker

import (
	"cmp"
	"math"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// A member that receives a raft snapshot also needs every entry that is written until it has caught up. If writers outrun the copy, those
// entries fill the disk or the memory, and the copy restarts for ever. So each copy has a budget, and writers earn credit from it in
// proportion to the copy's progress. Writes wait only when the credit is used up (pacequeue.go).
//
// For example, 20 GB are free, so the budget is 10 GB. Writers get an eighth of it at once. If the copy takes 10 minutes, they earn 17 MB
// a second more. While the member replays those entries, they earn half of what it replays, so it catches up.
const (
	firstCredit = 1.0 / 8 // of the budget, so that short copies delay nobody
	leeway      = 1.0 / 4 // is the share of the budget that small writes may use without credit
	leastBudget = 16 << 20

	// A copy delays writers only while it makes progress, because a member that hangs must not stop them.
	copyStalled = time.Second
	// copyForgotten is how long the leader keeps the log for a copy without progress. Its node can restart in that time.
	copyForgotten = time.Minute
)

// copyPace is the account of one member's copy. Its amounts are shares of the budget.
type copyPace struct {
	// credit is what writers may still use. It is at most 1. It is negative after a large write, and after writes that have borrowed.
	credit float64
	// unpaid is what they have used without credit, because the copy could not delay them. They never have to make up for it.
	unpaid float64
	// givenUp is set when they have exceeded their credit by a whole budget. The copy then neither keeps the log nor delays anybody, so
	// the log is bounded whatever the member and the writers do.
	givenUp bool

	// room is the free space of a damaged member, which keeps the entries in its own log. It is math.MaxInt64 for other members.
	room int64

	progressAt time.Duration
	replayed   uint64 // the member's Match at the last tick while it replays; otherwise 0
}

// copies are the copies of a group that its leader knows of, by the member's node.
type copies map[ring.NodeID]*copyPace

// keepsLog reports whether the log stays for the copy to a node.
func (cs copies) keepsLog(node ring.NodeID) bool { return cs[node] != nil && !cs[node].givenUp }

// creditedTo returns the index up to which the replay of a node has earned credit, or math.MaxUint64 if the node does not replay. The log
// must keep the later entries even if the node has them, because the next tick needs their sizes.
func (cs copies) creditedTo(node ring.NodeID) uint64 {
	if c := cs[node]; c != nil && c.replayed > 0 {
		return c.replayed
	}
	return math.MaxUint64
}

// CopyProgress reports that a node has received or installed a further share of a snapshot of p. The shares of one snapshot add up to 1,
// or to a small multiple if most of it is idempotency keys, whose size the node cannot estimate.
// room is the node's free disk space if it stores the new entries meanwhile, as a damaged replica does; otherwise math.MaxInt64.
func (w *Worker) CopyProgress(p ring.PartitionID, to ring.NodeID, share float64, room int64) {
	g := w.replicas.groups[p]
	if g == nil || g.lead == nil || to == w.cfg.Node {
		return
	}
	l := g.lead
	if _, ok := l.member(to); !ok { // a node finishes its installation even if its replica was removed
		return
	}
	c := l.copies[to]
	if c == nil {
		c = &copyPace{credit: firstCredit}
		l.copies[to] = c
	}
	c.room = room
	c.earn(max(share, 0), w.now)
	l.releasePaced()
}

func (c *copyPace) earn(share float64, now time.Duration) {
	c.credit, c.progressAt = min(c.credit+share, 1), now
}

// budget returns a copy's budget. It is half of the free space where the entries are kept. It also has at most Config.CopyEntries
// entries, which the node's groups share.
func (l *leader) budget(c *copyPace) (entries, bytes float64) {
	cfg, room := &l.g.host.cfg, c.room
	if cfg.DiskRoom != nil {
		room = min(room, cfg.DiskRoom())
	}
	entries = float64(cmp.Or(cfg.CopyEntries, mostEntries)) / float64(max(l.shared.copyingGroups, 1))
	return entries, float64(max(room/2, leastBudget))
}

// cost returns the share of a copy's budget that entries take.
func (l *leader) cost(c *copyPace, entries uint64, bytes float64) float64 {
	entryBudget, byteBudget := l.budget(c)
	return max(bytes/byteBudget, float64(entries)/entryBudget)
}

// setsPace reports whether writes wait when the copy to a node has no credit.
func (l *leader) setsPace(node ring.NodeID) bool {
	return l.copies.keepsLog(node) && l.now-l.copies[node].progressAt < copyStalled && !l.g.host.placement.advice.IsSick(node)
}

// hasCredit reports whether no copy delays the next write.
func (l *leader) hasCredit() bool {
	for node, c := range l.copies {
		if c.credit <= 0 && l.setsPace(node) {
			return false
		}
	}
	return true
}

// charge takes the cost of a write from all copies. One that does not wait may borrow, so that the following writes wait longer. A
// transaction then pays for its commit too.
func (l *leader) charge(op *Op, mayBorrow bool) {
	for node, c := range l.copies {
		cost := l.cost(c, 1, float64(raftlog.EntryBytes(len(op.Data))))
		if c.credit > 0 || mayBorrow && l.setsPace(node) {
			c.credit -= cost
		} else {
			c.unpaid += cost
		}
		if !c.givenUp && c.unpaid-min(c.credit, 0) >= 1 {
			c.givenUp = true
			l.g.host.cfg.Logger.Warn("writers have outrun a raft snapshot, so the log is no longer kept for it", "partition", l.g.id, "to", node)
		}
	}
}

// hasLeeway reports whether all copies can bear more writes without credit, and still finish.
func (l *leader) hasLeeway() bool {
	for node, c := range l.copies {
		if c.unpaid >= leeway && l.setsPace(node) {
			return false
		}
	}
	return true
}

// tickCopies follows the members' replays, and forgets the copies that have ended.
func (l *leader) tickCopies() {
	for node, c := range l.copies {
		m, ok := l.member(node)
		l.noteReplay(c, m)
		idle := l.now - c.progressAt
		ended := l.g.rep.KeepsUp(m) && (m.Condition == replica.Healthy || idle >= copyStalled) // a damaged member keeps up during its copy
		if !ok || ended || idle >= copyForgotten {
			delete(l.copies, node)
		}
	}
	l.tickPaced()
}

// replays reports whether a member with a copy has installed that, and gets the entries that were written meanwhile.
func (l *leader) replays(m replica.Member) bool {
	return m.Replicating && m.Condition == replica.Healthy && !l.g.rep.KeepsUp(m)
}

func (l *leader) noteReplay(c *copyPace, m replica.Member) {
	before := c.replayed
	c.replayed = 0
	if !l.replays(m) {
		return
	}
	c.replayed, c.room = m.Match, math.MaxInt64
	if before == 0 || m.Match <= before {
		return
	}
	bytes := l.g.host.cfg.Log.RangeBytes(l.g.id, before+1, m.Match+1)
	c.earn(l.cost(c, m.Match-before, float64(bytes))/2, l.now)
}

// member returns what the leader knows of the member on a node, and false if there is none.
func (l *leader) member(node ring.NodeID) (found replica.Member, ok bool) {
	l.g.rep.Members(func(id replica.ID, m replica.Member) {
		if id.Node() == node && m.Match >= found.Match {
			found, ok = m, true
		}
	})
	return found, ok
}

// countCopying returns how many of the groups have a leader here that knows of a copy.
func countCopying(groups []*group) (n int) {
	for _, g := range groups {
		if g.lead != nil && len(g.lead.copies) > 0 {
			n++
		}
	}
	return n
}
