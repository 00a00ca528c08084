package worker

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// A reservation lets a node read keys and commit on their versions, although others keep writing them. The leader delays writes of
// these keys before they reach the lock queue. It answers the read when the earlier ones are applied. Until the release it lets only those
// transactions write that the node coordinates and that compare the version of a reserved key. After the first of these, all of that node's
// transactions pass: its next one may overtake the release.
//
// A reservation can also belong to a client, whose commit may come through any node. That commit carries the reservation's ticket, as a
// version that a key must not have. No key ever has that version, so the condition changes no result. A write with a ticket passes all
// reservations. A function may write other keys than in its last run, so two holders could otherwise wait for each other until they expire.
//
// It ignores shared locks, which change no version. A delayed reader would keep its locks in other partitions, where the holder may need them.
//
// It serves progress only. To the commit protocol a delayed request is a slow message, and the read is not confirmed.

// TicketBit is set in every ticket of a client, and in no version.
const TicketBit = 1 << 63

// Reservation describes the reservation that a Read asks for.
type Reservation struct {
	Node   ring.NodeID   // 0 for a client's reservation
	Ticket uint64        // tells the reservations of a node apart; that of a client has TicketBit
	Limit  time.Duration // of the wait for earlier writes, and again of the time until the release
	Age    time.Duration // how long a client's request has waited in lower partitions
}

// OfClient reports whether r belongs to a client, and not to the Redis port of a node.
func (r Reservation) OfClient() bool { return r.Node == 0 }

// is ignores the times, which the node that releases a client's reservation does not know.
func (r Reservation) is(other Reservation) bool {
	return r.Node == other.Node && r.Ticket == other.Ticket
}

// ReservedKeys is what a reservation covers.
type ReservedKeys struct {
	Keys     [][]byte
	Prefixes [][]byte // all keys that begin with one of these, whether they exist or not
}

// maxDelayed limits the requests behind one reservation. Further writes pass it, and further reservations are refused.
const maxDelayed = 4096

// maxReservedBytes limits the memory of the reservations on a node. Beyond it those of clients are refused: they outlast their requests, so
// no other budget counts them.
const maxReservedBytes = 16 << 20

// maxCanceled limits reservations.canceled. The oldest is dropped.
const maxCanceled = 256

// reservation is in force. No two have a key in common.
type reservation struct {
	Reservation
	keySet

	size    int  // its part of leaderShared.reservedBytes; 0 once it has ended
	read    *Op  // nil once the earlier writes are applied
	used    bool // the holder's transaction has arrived
	until   time.Duration
	delayed []delayedOp // in the order in which they began to wait here
}

// writeFirst sorts the delayed writes before all reservations.
const writeFirst time.Duration = math.MinInt64

type delayedOp struct {
	op      *Op
	wanted  keySet        // of a reservation
	stuckAt time.Duration // ends the wait of a transaction that may hold locks elsewhere; otherwise 0
	since   time.Duration // when a reservation began to wait, in any partition; writeFirst for a write
}

type reservations struct {
	all      []*reservation
	byKey    map[string]*reservation
	prefixed []*reservation // those of all that have prefixes

	// canceled were released while they were not in force. A release can overtake its request, which would then delay all writers until its
	// limit. Those would give up and cancel further requests, so the key would never recover.
	canceled []Reservation
}

// ofKey returns the reservation that covers key, or nil.
func (s *reservations) ofKey(key []byte) *reservation {
	for _, r := range s.prefixed {
		if r.hasPrefixOf(key) {
			return r
		}
	}
	return s.byKey[string(key)]
}

// blocker returns a reservation whose end d must await, or nil. Either it overlaps d, or an earlier request that overlaps d waits for it.
// Without the second rule, a request for two busy keys would never find both of them free.
func (s *reservations) blocker(d delayedOp) *reservation {
	for _, key := range d.wanted.keys {
		if r := s.ofKey(key); r != nil {
			return r
		}
	}
	isAhead := func(other delayedOp) bool {
		return other.op.Reserve != nil && other.since < d.since && other.wanted.overlaps(d.wanted)
	}
	for _, r := range s.all {
		if r.overlaps(keySet{prefixes: d.wanted.prefixes}) || slices.ContainsFunc(r.delayed, isAhead) {
			return r
		}
	}
	return nil
}

// of returns a reservation of a key that a command locks exclusively, or nil. It skips those that passes accepts.
func (s *reservations) of(data []byte, passes func(*reservation) bool) (found *reservation) {
	_, _ = command.Inspect(data, func(space command.LockSpace, key []byte, exclusive bool) {
		if r := s.ofKey(key); found == nil && r != nil && exclusive && space == command.ItemSpace && !passes(r) {
			found = r
		}
	})
	return found
}

// reserve takes a Read with a Reservation.
func (l *leader) reserve(op *Op) {
	s := &l.reserved
	if slices.ContainsFunc(s.canceled, op.Reserve.is) {
		op.finish(ErrLocked)
		return
	}
	l.tryReservation(delayedOp{op: op, wanted: newKeySet(op.Keys, op.ReservePrefixes), since: l.now - op.Reserve.Age})
}

// tryReservation puts a reservation in force, or lets it wait.
func (l *leader) tryReservation(d delayedOp) {
	s, op := &l.reserved, d.op
	if r := s.blocker(d); r != nil {
		// A node's next reservation may overtake the release of its last one. That is no contention.
		waited := op.Waited || r.Node != op.Reserve.Node || r.OfClient()
		if !l.delayBehind(r, d) {
			op.finish(ErrLocked)
			return
		}
		op.Waited = waited
		return
	}
	size := d.wanted.memory()
	if op.Reserve.OfClient() && l.shared.reservedBytes+size > maxReservedBytes {
		op.finish(ErrLocked)
		return
	}
	l.shared.reservedBytes += size
	r := &reservation{Reservation: *op.Reserve, keySet: d.wanted, size: size, read: op, until: l.now + op.Reserve.Limit}
	if s.byKey == nil {
		s.byKey = make(map[string]*reservation)
	}
	for _, key := range r.keys {
		s.byKey[string(key)] = r
	}
	if len(r.prefixes) > 0 {
		s.prefixed = append(s.prefixed, r)
	}
	s.all = append(s.all, r)
	l.grantReservation(r)
}

func (l *leader) delayBehind(r *reservation, d delayedOp) bool {
	d.op.Deadline = l.deadline(d.op)
	if len(r.delayed) >= maxDelayed || l.now >= d.op.Deadline {
		return false
	}
	d.op.Waited = true
	r.delayed = append(r.delayed, d)
	return true
}

// delayReserved reports whether it has delayed or refused a write because of a reserved key.
//
// The holder may need a lock that the write's transaction has elsewhere. So a parallel prepare is refused, as behind any waiting request.
// An ordered prepare or a last agent waits only until stuckAt, and is then refused. It passes instead if passesWhenStuck says so.
func (l *leader) delayReserved(op *Op, h *command.Header) bool {
	if len(l.reserved.all) == 0 || op.passes || !startsWork(h.Kind) || h.RejectReason != command.ReasonNone {
		return false
	}
	r := l.reserved.of(op.Data, func(r *reservation) bool {
		if r.read != nil || r.OfClient() || h.ID.Node != r.Node {
			return false
		}
		r.used = r.used || l.comparesVersion(op, r)
		return r.used
	})
	switch {
	case r == nil, carriesTicket(op):
		return false
	case h.Kind == command.KindPrepare && !h.Ordered:
		command.SetRejectReason(op.Data, command.ReasonConflict)
		l.propose(op)
		return true
	case h.Kind == command.KindPrepare, h.LastAgent:
		return l.delayBehind(r, delayedOp{op: op, stuckAt: l.now + l.stuckAfter(op, h, r), since: writeFirst})
	}
	return l.delayBehind(r, delayedOp{op: op, since: writeFirst})
}

// stuckAfter returns how long an ordered prepare or a last agent waits behind r.
//
// Readers pass reservations, so this cycle is common: the holder's commit waits for a reader in partition 1, the reader for a transaction's
// lock in partition 2, and that transaction behind the holder's reservation in partition 3. So a prepare that has locks in a lower partition
// waits only four commit times, about as long as a reservation usually lasts. Each attempt waits twice as long, so that it finally
// outlasts a slow holder.
func (l *leader) stuckAfter(op *Op, h *command.Header, r *reservation) time.Duration {
	const maxDoublings = 16
	limit := min(l.inDoubtTimeout(), r.Limit/2)
	if h.LastAgent || h.Primary == l.g.id || l.passesWhenStuck(op, r) {
		return limit
	}
	return min(limit, 2*max(l.shared.commitLatency, time.Millisecond)<<min(h.Attempt, maxDoublings))
}

// passesWhenStuck reports whether a transaction that is stuck behind r passes it. If it compares the version of a reserved key, its node may
// have a reservation that the holder waits for, and a refusal would not end that. A client reserves all keys that it writes, so it waits
// for no other holder. And its function may rightly take longer than a transaction needs to get stuck.
func (l *leader) passesWhenStuck(op *Op, r *reservation) bool {
	return !r.OfClient() && l.comparesVersion(op, r)
}

func (l *leader) comparesVersion(op *Op, r *reservation) bool {
	c, err := command.Decode(op.Data)
	return err == nil && c.Txn != nil && c.Txn.Prepare != nil && slices.ContainsFunc(c.Txn.Prepare.If, func(c command.TxnCondition) bool {
		return c.Test.Traits().Pins && l.reserved.ofKey(c.Key) == r
	})
}

// carriesTicket reports whether op is the write of a client that has got a reservation.
func carriesTicket(op *Op) bool {
	isTicket := func(v command.Version) bool { return v&TicketBit != 0 }
	c, err := command.Decode(op.Data)
	switch {
	case err != nil:
		return false
	case c.Txn != nil && c.Txn.Prepare != nil:
		return slices.ContainsFunc(c.Txn.Prepare.If, func(c command.TxnCondition) bool { return slices.ContainsFunc(c.OneOf, isTicket) })
	}
	return slices.ContainsFunc(c.Cond.IfNoneMatch, isTicket)
}

// grantReservations is called after entries were applied.
func (l *leader) grantReservations() {
	for _, r := range l.reserved.all {
		if r.read != nil {
			l.grantReservation(r)
		}
	}
}

// grantReservation passes the read on, unless an earlier write of its keys is queued or proposed.
func (l *leader) grantReservation(r *reservation) {
	queued := func(key []byte) bool { return l.lockQueue.ContainsWriter(key) }
	proposed := func(tag replica.Tag) bool {
		op, ok := tag.(*Op)
		if !ok || l.reserved.of(op.Data, func(other *reservation) bool { return other != r }) == nil {
			return false
		}
		h, _ := command.Inspect(op.Data, nil)
		return h.RejectReason == command.ReasonNone
	}
	if slices.ContainsFunc(r.keys, queued) || l.g.rep.HasPending(proposed) {
		r.read.Waited = true
		return
	}
	read := r.read
	r.read, r.until = nil, l.now+r.Limit
	l.admitRead(read)
}

// EndReservation ends a reservation in p, or the wait for it. If its request arrives later, that is refused.
func (w *Worker) EndReservation(p ring.PartitionID, which Reservation) {
	g := w.replicas.groups[p]
	if g == nil || g.lead == nil {
		return
	}
	s := &g.lead.reserved
	if !slices.ContainsFunc(s.all, func(r *reservation) bool { return r.is(which) }) {
		s.canceled = append(s.canceled[max(len(s.canceled)+1-maxCanceled, 0):], which)
	}
	for _, r := range g.lead.reserved.all {
		if r.is(which) {
			g.lead.endReservation(r)
			return
		}
		for _, d := range take(&r.delayed, func(d delayedOp) bool { return d.op.Reserve != nil && d.op.Reserve.is(which) }) {
			d.op.finish(ErrLocked)
		}
	}
}

// endReservation admits the delayed writes, and then the delayed reservations, the oldest first. So a write waits for only one
// reservation of its key, however many are queued. And a request that holds keys in a lower partition does not begin at the end of a long
// queue, while those keys are idle.
func (l *leader) endReservation(r *reservation) {
	l.shared.reservedBytes -= r.size
	r.size = 0
	isEnded := func(other *reservation) bool { return other == r }
	l.reserved.all = slices.DeleteFunc(l.reserved.all, isEnded)
	l.reserved.prefixed = slices.DeleteFunc(l.reserved.prefixed, isEnded)
	for _, key := range r.keys {
		delete(l.reserved.byKey, string(key))
	}
	if r.read != nil {
		r.read.finish(ErrLocked)
	}
	delayed := r.delayed
	r.delayed = nil
	slices.SortStableFunc(delayed, func(a, b delayedOp) int { return cmp.Compare(a.since, b.since) })
	for _, d := range delayed {
		l.readmit(d)
	}
}

func (l *leader) readmit(d delayedOp) {
	switch err := l.g.refusal(); {
	case err != nil:
		d.op.finish(err)
	case d.op.Reserve != nil:
		l.tryReservation(d)
	default:
		l.admitNow(d.op)
	}
}

// expireReservations ends the reservations and the delays whose time is over.
func (l *leader) expireReservations() {
	for _, r := range slices.Clone(l.reserved.all) {
		for _, d := range take(&r.delayed, func(d delayedOp) bool { return l.now >= d.op.Deadline || d.stuckAt != 0 && l.now >= d.stuckAt }) {
			switch {
			case d.stuckAt == 0:
			case l.passesWhenStuck(d.op, r):
				d.op.passes = true
			default:
				command.SetRejectReason(d.op.Data, command.ReasonConflict)
			}
			l.readmit(d)
		}
		if l.now >= r.until {
			l.endReservation(r)
		}
	}
	l.grantReservations()
}

// closeReservations fails all requests. They have had no effect.
func (l *leader) closeReservations(err error) {
	for _, r := range l.reserved.all {
		l.shared.reservedBytes -= r.size
		r.size = 0
		if r.read != nil {
			r.read.finish(err)
		}
		for _, d := range r.delayed {
			d.op.finish(err)
		}
		r.read, r.delayed = nil, nil
	}
	l.reserved = reservations{}
}
