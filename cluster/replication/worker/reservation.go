package worker

import (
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
// It ignores shared locks, which change no version. A delayed reader would keep its locks in other partitions, where the holder may need them.
//
// It serves progress only. To the commit protocol a delayed request is a slow message, and the read is not confirmed.

// Reservation describes the reservation that a Read asks for.
type Reservation struct {
	Node   ring.NodeID
	Ticket uint64        // tells the reservations of a node apart
	Limit  time.Duration // of the wait for earlier writes, and again of the time until the release
}

// maxDelayed limits the requests behind one reservation. Further writes pass it, and further reservations are refused.
const maxDelayed = 4096

// maxCanceled limits reservations.canceled. The oldest is dropped.
const maxCanceled = 256

// reservation is in force. No two have a key in common.
type reservation struct {
	Reservation

	keys    [][]byte
	read    *Op  // nil once the earlier writes are applied
	used    bool // the holder's transaction has arrived
	until   time.Duration
	delayed []delayedOp // in the order of arrival
}

type delayedOp struct {
	op      *Op
	stuckAt time.Duration // ends the wait of a transaction that may hold locks elsewhere; otherwise 0
}

type reservations struct {
	all   []*reservation
	byKey map[string]*reservation

	// canceled were released while they were not in force. A release can overtake its request, which would then delay all writers until its
	// limit. Those would give up and cancel further requests, so the key would never recover.
	canceled []Reservation
}

// of returns a reservation of a key that a command locks exclusively, or nil. It skips those that passes accepts.
func (s *reservations) of(data []byte, passes func(*reservation) bool) (found *reservation) {
	_, _ = command.Inspect(data, func(space command.LockSpace, key []byte, exclusive bool) {
		if r := s.byKey[string(key)]; found == nil && r != nil && exclusive && space == command.ItemSpace && !passes(r) {
			found = r
		}
	})
	return found
}

// reserve takes a Read with a Reservation.
func (l *leader) reserve(op *Op) {
	s := &l.reserved
	if slices.Contains(s.canceled, *op.Reserve) {
		op.finish(ErrLocked)
		return
	}
	for _, key := range op.Keys {
		if r := s.byKey[string(key)]; r != nil {
			// A node's next reservation may overtake the release of its last one. That is no contention.
			waited := op.Waited || r.Node != op.Reserve.Node
			if !l.delayBehind(r, delayedOp{op: op}) {
				op.finish(ErrLocked)
				return
			}
			op.Waited = waited
			return
		}
	}
	r := &reservation{Reservation: *op.Reserve, keys: op.Keys, read: op, until: l.now + op.Reserve.Limit}
	if s.byKey == nil {
		s.byKey = make(map[string]*reservation)
	}
	for _, key := range r.keys {
		s.byKey[string(key)] = r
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
// An ordered prepare or a last agent waits only until stuckAt, and is then refused. If it compares the version of a reserved key, it passes
// instead: its node may have a reservation that the holder waits for, and a refusal would not end that.
func (l *leader) delayReserved(op *Op, h *command.Header) bool {
	if len(l.reserved.all) == 0 || op.passes || !startsWork(h.Kind) || h.RejectReason != command.ReasonNone {
		return false
	}
	r := l.reserved.of(op.Data, func(r *reservation) bool {
		if r.read != nil || h.ID.Node != r.Node {
			return false
		}
		r.used = r.used || l.comparesVersion(op, r)
		return r.used
	})
	switch {
	case r == nil:
		return false
	case h.Kind == command.KindPrepare && !h.Ordered:
		command.SetRejectReason(op.Data, command.ReasonConflict)
		l.propose(op)
		return true
	case h.Kind == command.KindPrepare, h.LastAgent:
		return l.delayBehind(r, delayedOp{op, l.now + l.stuckAfter(op, h, r)})
	}
	return l.delayBehind(r, delayedOp{op: op})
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
	if h.LastAgent || h.Primary == l.g.id || l.comparesVersion(op, r) {
		return limit
	}
	return min(limit, 2*max(l.shared.commitLatency, time.Millisecond)<<min(h.Attempt, maxDoublings))
}

func (l *leader) comparesVersion(op *Op, r *reservation) bool {
	c, err := command.Decode(op.Data)
	return err == nil && c.Txn != nil && c.Txn.Prepare != nil && slices.ContainsFunc(c.Txn.Prepare.If, func(c command.TxnCondition) bool {
		return c.Test.Traits().Pins && l.reserved.byKey[string(c.Key)] == r
	})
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
	if !slices.ContainsFunc(s.all, func(r *reservation) bool { return r.Reservation == which }) {
		s.canceled = append(s.canceled[max(len(s.canceled)+1-maxCanceled, 0):], which)
	}
	for _, r := range g.lead.reserved.all {
		if r.Reservation == which {
			g.lead.endReservation(r)
			return
		}
		for _, d := range take(&r.delayed, func(d delayedOp) bool { return d.op.Reserve != nil && *d.op.Reserve == which }) {
			d.op.finish(ErrLocked)
		}
	}
}

// endReservation admits the delayed requests in their order. If one is a reservation, the later ones wait behind that.
func (l *leader) endReservation(r *reservation) {
	l.reserved.all = slices.DeleteFunc(l.reserved.all, func(other *reservation) bool { return other == r })
	for _, key := range r.keys {
		delete(l.reserved.byKey, string(key))
	}
	if r.read != nil {
		r.read.finish(ErrLocked)
	}
	for _, d := range take(&r.delayed, func(delayedOp) bool { return true }) {
		l.readmit(d.op)
	}
}

func (l *leader) readmit(op *Op) {
	switch err := l.g.refusal(); {
	case err != nil:
		op.finish(err)
	case op.Reserve != nil:
		l.reserve(op)
	default:
		l.admitNow(op)
	}
}

// expireReservations ends the reservations and the delays whose time is over.
func (l *leader) expireReservations() {
	for _, r := range slices.Clone(l.reserved.all) {
		for _, d := range take(&r.delayed, func(d delayedOp) bool { return l.now >= d.op.Deadline || d.stuckAt != 0 && l.now >= d.stuckAt }) {
			switch {
			case d.stuckAt == 0:
			case l.comparesVersion(d.op, r):
				d.op.passes = true
			default:
				command.SetRejectReason(d.op.Data, command.ReasonConflict)
			}
			l.readmit(d.op)
		}
		if l.now >= r.until {
			l.endReservation(r)
		}
	}
	l.grantReservations()
}

// close fails all requests. They have had no effect.
func (s *reservations) close(err error) {
	for _, r := range s.all {
		if r.read != nil {
			r.read.finish(err)
		}
		for _, d := range r.delayed {
			d.op.finish(err)
		}
		r.read, r.delayed = nil, nil
	}
	*s = reservations{}
}
