package worker

import (
	"time"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/storage/command"
)

// Writes get the credit of a copy in the order of their arrival. A leader does not know the client of a write, so it tells light clients
// from bulk writers by size: each write that gets credit lets smaller ones overtake the queue, up to its own size in all. That
// does not help if the bulk writes are small too, so a small write also leaves after smallWait, while the copy can bear that.
const (
	smallWrite = 4 << 10 // bytes of a command
	smallWait  = 500 * time.Millisecond

	// pacedShown is how long after a delayed write health says that writes are slowed.
	pacedShown = 5 * time.Second
)

// paceQueue has the writes that wait for the credit of a copy.
type paceQueue struct {
	// waiting is in the order of arrival. The executor bounds its bytes.
	waiting []*Op
	// overtakeBytes is how many bytes of writes may still overtake the queue.
	overtakeBytes int
	delayedAt     time.Duration
}

// isPaced reports whether a command may have to wait for a copy. Commands that end or renew something never wait.
func isPaced(data []byte) bool {
	kind := command.KindOf(data)
	return (startsWork(kind) || kind == command.KindRestore) && !renews(data)
}

// renews reports whether a command keeps something alive. Clients renew ephemeral keys by ordinary puts, and a waiter keeps its place in
// the queue of a lock by asking again.
func renews(data []byte) bool {
	kind := command.KindOf(data)
	if kind != command.KindPut && kind != command.KindAcquireLease {
		return command.SpaceOf(data) == command.SpaceRenewal
	}
	c, err := command.Decode(data)
	switch {
	case err != nil:
		return false
	case kind == command.KindAcquireLease:
		return c.Lease.Retried
	}
	return c.Renewal || c.TTL > 0 && keyformat.IsSmallEphemeral(c.ContentType, len(c.Value))
}

// delayPaced charges a write to the copies, or queues it until they have credit. It reports whether it has queued the write.
func (l *leader) delayPaced(op *Op) bool {
	q := &l.paced
	if len(l.copies) == 0 && len(q.waiting) == 0 {
		return false
	}
	if len(q.waiting) == 0 && l.hasCredit() {
		l.giveCredit(op)
		return false
	}
	if !isPaced(op.Data) || l.mayOvertake(op) {
		l.charge(op, true)
		return false
	}
	op.Deadline, op.pacedAt = l.deadline(op), l.now
	op.Waited = true // so admission control does not count the wait as work
	q.waiting, q.delayedAt = append(q.waiting, op), l.now
	return true
}

// giveCredit charges a write for which there is credit, and lets smaller ones overtake the queue.
func (l *leader) giveCredit(op *Op) {
	l.paced.overtakeBytes = max(l.paced.overtakeBytes, len(op.Data))
	l.charge(op, false)
}

// mayOvertake reports whether a write may pass the queue, and counts it if so.
func (l *leader) mayOvertake(op *Op) bool {
	q := &l.paced
	if 2*len(op.Data) > q.overtakeBytes {
		return false
	}
	q.overtakeBytes -= max(len(op.Data), l.entryWorth())
	return true
}

// entryWorth returns how many bytes cost the copies as much as one entry, but at most smallWrite. A write that overtakes counts as at least
// that. Otherwise one write of 1 MiB would let 10,000 writes of 100 bytes borrow an entry each, and the queue would wait for them all.
func (l *leader) entryWorth() int {
	worth := 0.0
	for _, c := range l.copies {
		entries, bytes := l.budget(c)
		worth = max(worth, bytes/entries)
	}
	return int(min(worth, smallWrite))
}

// releasePaced admits the waiting writes for which there is credit, and those that may overtake.
func (l *leader) releasePaced() {
	q := &l.paced
	for len(q.waiting) > 0 && l.hasCredit() {
		op := q.waiting[0]
		q.waiting[0] = nil
		q.waiting = q.waiting[1:]
		l.giveCredit(op)
		l.readmit(delayedOp{op: op})
	}
	for _, op := range take(&q.waiting, l.mayOvertake) {
		l.charge(op, true)
		l.readmit(delayedOp{op: op})
	}
}

// tickPaced ends the waits whose time is over.
func (l *leader) tickPaced() {
	l.releasePaced()
	for _, op := range take(&l.paced.waiting, func(op *Op) bool { return op.Deadline <= l.now }) {
		op.finish(replica.ErrDropped)
	}
	for _, op := range take(&l.paced.waiting, l.hasWaitedEnough) {
		l.readmit(delayedOp{op: op})
	}
}

// hasWaitedEnough reports whether a write is small and may leave the queue without credit, and charges it if so.
func (l *leader) hasWaitedEnough(op *Op) bool {
	if len(op.Data) > smallWrite || l.now-op.pacedAt < smallWait || !l.hasLeeway() {
		return false
	}
	l.charge(op, false)
	return true
}

// pacing reports whether a write waits for a copy, or has lately. That copy may have ended since.
func (l *leader) pacing() bool {
	q := &l.paced
	return len(q.waiting) > 0 || q.delayedAt > 0 && l.now-q.delayedAt < pacedShown
}

// dropPaced fails the writes that wait for a copy.
func (l *leader) dropPaced(err error) {
	for _, op := range take(&l.paced.waiting, func(*Op) bool { return true }) {
		op.finish(err)
	}
}
