package worker

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// A member that receives a raft snapshot also needs every entry that is written until it has installed the snapshot. If writers outrun the
// copy, those entries fill the disk or the memory, and the copy restarts for ever. So each copy has a budget: half of the free disk space,
// and at most Config.CopyEntries entries. Writers earn credit from that budget in proportion to the copy's progress.
//
// For example, 20 GB are free and a copy takes 10 minutes. Writers get an eighth of 10 GB at once, and then up to 17 MB a second. While
// the member replays those entries, they get half of what it replays, so it catches up.
const (
	firstCredit  = 1.0 / 8 // of the budget, so that short copies delay nobody
	leastBudget  = 16 << 20
	replayCredit = 16 << 20 // bytes that writers may save up during the replay

	// A copy delays writers only while it makes progress, because a member that hangs must not stop them.
	copyStalled = time.Second
	// copyForgotten is how long the leader keeps the log for a copy without progress. Its node can restart in that time.
	copyForgotten = time.Minute
	// pacedShown is how long after a delayed write health says that writes are slowed.
	pacedShown = 5 * time.Second
)

// copyPace is the account of one member's copy.
type copyPace struct {
	credit     float64 // share of the budget that writers may still use
	room       int64   // free bytes at a member that keeps the entries in its own log; otherwise math.MaxInt64
	progressAt time.Duration
	replayed   uint64 // the member's Match at the last tick while it replays; otherwise 0
}

// copies are the copies of a group that its leader knows of.
type copies struct {
	to        map[ring.NodeID]*copyPace
	waiting   []*Op // in order of arrival; the executor bounds their bytes
	delayedAt time.Duration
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
	c := l.copies.to[to]
	if c == nil {
		c = &copyPace{credit: firstCredit}
		l.copies.to[to] = c
	}
	c.credit = min(c.credit+max(share, 0), 1)
	c.room, c.progressAt = room, w.now
	l.releasePaced()
}

// cost returns the share of a copy's budget that entries take.
func (l *leader) cost(c *copyPace, entries uint64, bytes float64) float64 {
	cfg, room := &l.g.host.cfg, int64(math.MaxInt64)
	if cfg.DiskRoom != nil {
		room = cfg.DiskRoom()
	}
	budget := max(min(room, c.room)/2, leastBudget)
	return max(bytes/float64(budget), float64(entries)/float64(cmp.Or(cfg.CopyEntries, mostEntries)))
}

// isPaced reports whether a command may have to wait for a copy. Commands that end or renew something never wait.
func isPaced(data []byte) bool {
	kind := command.KindOf(data)
	return (startsWork(kind) || kind == command.KindRestore) && command.SpaceOf(data) != command.SpaceRenewal
}

// delayPaced charges a write to the copies, or queues it until they have credit. It reports whether it has queued the write.
func (l *leader) delayPaced(op *Op) bool {
	queued := len(l.copies.waiting) > 0
	if len(l.copies.to) == 0 && !queued {
		return false
	}
	if !isPaced(op.Data) {
		return false
	}
	if !queued && l.charge(op) {
		return false
	}
	op.Deadline, op.pacedUntil = l.deadline(op), l.pacedUntil(op.Data)
	l.copies.waiting = append(l.copies.waiting, op)
	l.copies.delayedAt = l.now
	return true
}

// pacedUntil returns when a write is admitted even without credit. A retried lock request is admitted at the next tick, or its waiter would
// lose its place. A put with a TTL waits for at most half of its key's remaining TTL, so that ephemeral keys are renewed in time.
func (l *leader) pacedUntil(data []byte) time.Duration {
	c, err := command.Decode(data)
	if err == nil && c.Kind == command.KindAcquireLease && c.Lease.Retried {
		return l.now
	}
	if err != nil || c.Kind != command.KindPut || c.TTL == 0 {
		return math.MaxInt64
	}
	v := l.g.host.cfg.Engine.View()
	defer v.Close()
	found, _, err := storage.Scan(v, l.g.id, storage.ScanOptions{Start: c.Key, End: slices.Concat(c.Key, []byte{0}), KeysOnly: true})
	now := l.g.clockNow()
	if err != nil || len(found) == 0 || found[0].ExpiresAt <= now {
		return math.MaxInt64
	}
	half := min((found[0].ExpiresAt-now)/2, math.MaxInt32) // the longest TTL does not fit into a Duration
	return l.now + time.Duration(half)*time.Millisecond
}

// charge takes the cost of a write from all copies that set the pace. It reports false if one has no credit left.
func (l *leader) charge(op *Op) bool {
	for node, c := range l.copies.to {
		if c.credit <= 0 && l.setsPace(node, c) {
			return false
		}
	}
	for _, c := range l.copies.to {
		if c.credit > 0 {
			c.credit -= l.cost(c, 1, float64(len(op.Data)))
		}
	}
	return true
}

func (l *leader) setsPace(node ring.NodeID, c *copyPace) bool {
	return l.now-c.progressAt < copyStalled && !l.g.host.placement.advice.IsSick(node)
}

// releasePaced admits the waiting writes for which there is credit.
func (l *leader) releasePaced() {
	for len(l.copies.waiting) > 0 && l.charge(l.copies.waiting[0]) {
		op := l.copies.waiting[0]
		l.copies.waiting[0] = nil
		l.copies.waiting = l.copies.waiting[1:]
		l.readmit(op)
	}
}

// tickCopies follows the members' replays, forgets the copies that have ended, and ends the waits whose time is over.
func (l *leader) tickCopies() {
	for node, c := range l.copies.to {
		m, ok := l.member(node)
		l.noteReplay(c, m)
		idle := l.now - c.progressAt
		ended := l.g.rep.KeepsUp(m) && (m.Condition == replica.Healthy || idle >= copyStalled) // a damaged member keeps up during its copy
		if !ok || ended || idle >= copyForgotten {
			delete(l.copies.to, node)
		}
	}
	for _, op := range take(&l.copies.waiting, func(op *Op) bool { return op.pacedUntil <= l.now }) {
		l.readmit(op)
	}
	for _, op := range take(&l.copies.waiting, func(op *Op) bool { return op.Deadline <= l.now }) {
		op.finish(replica.ErrDropped)
	}
	l.releasePaced()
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
	c.replayed = m.Match
	if before == 0 || m.Match <= before {
		return
	}
	log, id := l.g.host.cfg.Log, l.g.id
	meanBytes := float64(log.Bytes(id)) / float64(max(log.LastIndex(id)+1-log.FirstIndex(id), 1))
	earned := l.cost(c, m.Match-before, float64(m.Match-before)*meanBytes) / 2
	c.credit = min(c.credit, l.cost(c, 0, replayCredit)) + earned
	c.progressAt = l.now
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

// pacing reports whether a write has lately waited for a copy.
func (l *leader) pacing() bool {
	return len(l.copies.to) > 0 && l.copies.delayedAt > 0 && l.now-l.copies.delayedAt < pacedShown
}

// dropPaced fails the writes that wait for a copy.
func (l *leader) dropPaced(err error) {
	for _, op := range take(&l.copies.waiting, func(*Op) bool { return true }) {
		op.finish(err)
	}
}
