package worker

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/lease"
)

// The state machine stores who waits for a client lock. The leader only has the requests that await the answer, in memory. When
// the leadership ends the requests fail, and their nodes repeat them at the next leader. A repeated request has the same waiter
// ID, and so keeps its place.

const (
	// cancelAfter is how long nobody may ask for a waiter, or for a holder that has not been told, until the leader cancels it.
	// Its node has died or was told to stop. The time is long enough to find a new leader.
	cancelAfter    = 5 * time.Second
	cancelInterval = 8 // ticks between two checks of a group
)

// pendingAcquires are the acquisitions of a group's client locks that wait for their holders.
type pendingAcquires struct {
	waiting   map[command.WaiterID]*Op
	abandoned map[command.WaiterID]abandonedWaiter
}

// abandonedWaiter is a waiter, or a holder that has not been told, for which no request is pending.
type abandonedWaiter struct {
	name  string
	since time.Duration
}

// seen notes that the state machine has a waiter. Without a pending request it counts as abandoned.
func (p *pendingAcquires) seen(id command.WaiterID, name string, now time.Duration) {
	if p.waiting[id] != nil {
		delete(p.abandoned, id)
	} else if _, known := p.abandoned[id]; !known {
		p.abandoned[id] = abandonedWaiter{name, now}
	}
}

// asked restarts cancelAfter for an abandoned waiter whose client asks again.
func (p *pendingAcquires) asked(id command.WaiterID, now time.Duration) {
	if a, ok := p.abandoned[id]; ok {
		p.abandoned[id] = abandonedWaiter{a.name, now}
	}
}

// PendingAcquire identifies an acquisition that may wait for the present holder.
type PendingAcquire struct {
	Waiter command.WaiterID
	// Canceled is set before CancelAcquire is called.
	Canceled atomic.Bool
}

// leadsTerm reports whether this replica is the present leader, and has been since it proposed an entry of that term. Otherwise
// another leader may have told a holder, or canceled a waiter, in entries that are not applied here yet.
func (g *group) leadsTerm(term uint64) bool { return g.lead != nil && g.rep.Term() == term }

// waitForLease keeps an acquisition, whose entry has that term, until its lock is granted. An earlier request of the same waiter
// is obsolete.
func (g *group) waitForLease(op *Op, term uint64) {
	id := op.Acquire.Waiter
	switch {
	case op.Acquire.Canceled.Load():
		g.finish(op, replica.ErrDropped)
	case !g.leadsTerm(term):
		g.finish(op, g.notLeader())
	default:
		if earlier := g.lead.acquires.waiting[id]; earlier != nil {
			err := replica.ErrDropped
			if id.Shared() {
				err = ErrSuperseded // it may be that of another client, which would repeat it after ErrDropped
			}
			g.finish(earlier, err)
		}
		g.lead.acquires.waiting[id] = op
	}
}

// CancelAcquire ends a pending request whose client has disconnected. The waiter keeps its place for cancelAfter, since the
// client may come back by another connection.
func (w *Worker) CancelAcquire(p ring.PartitionID, acquire *PendingAcquire) {
	g := w.replicas.groups[p]
	if g == nil || g.lead == nil {
		return
	}
	if op := g.lead.acquires.waiting[acquire.Waiter]; op != nil && op.Acquire == acquire {
		delete(g.lead.acquires.waiting, acquire.Waiter)
		g.finish(op, replica.ErrDropped)
	}
}

// endWaits fails all acquisitions that wait for a holder.
func (l *leader) endWaits(err error) {
	for _, id := range slices.SortedFunc(maps.Keys(l.acquires.waiting), command.WaiterID.Compare) {
		l.g.finish(l.acquires.waiting[id], err)
	}
	clear(l.acquires.waiting)
}

// answerWaiter answers the waiter of an event, which an entry of that term has caused. If a new holder has no pending request, it
// counts as abandoned. An event of an earlier term does not count, since the leader of that term may have answered.
func (l *leader) answerWaiter(e *command.LeaseEvent, term uint64) {
	delete(l.acquires.abandoned, e.Waiter)
	op := l.acquires.waiting[e.Waiter]
	switch {
	case op != nil:
		delete(l.acquires.waiting, e.Waiter)
		op.Result = command.Result{Status: command.StatusLease, Lease: e.Reply()}
		l.g.finish(op, nil)
	case e.Kind == command.LeaseGranted && l.g.leadsTerm(term):
		l.acquires.abandoned[e.Waiter] = abandonedWaiter{e.Name, l.now}
	}
}

// expireLeases proposes to expire locks and waits whose time is over.
func (l *leader) expireLeases() {
	next, ok := l.g.part.Leases().NextExpiry()
	now := l.g.clockNow()
	if !ok || l.proposed.expireLeases.pending > 0 || now < expireSlack || next > now-expireSlack || !l.g.rep.Serving() {
		return
	}
	for range l.proposed.expireLeases.begin(max(l.maxCommands(), minLeaseCommands)) {
		l.proposeLeaseExpiry()
	}
}

// proposeLeaseExpiry proposes one such command.
func (l *leader) proposeLeaseExpiry() {
	if l.proposeMaintenance(l.expireLeasesCommand(l.g.clockNow())) {
		l.proposed.expireLeases.pending++
	}
}

func (l *leader) expireLeasesCommand(now command.Millis) *command.Command {
	until := max(now, expireSlack) - expireSlack
	return &command.Command{Kind: command.KindExpireLeases, Clock: until, Limit: lease.MaxExpire, Level: feature.ExactLockExpiry}
}

// cancelAbandoned proposes to cancel waiters that were abandoned for cancelAfter.
//
// This cannot cancel a lock whose client believes to hold it. An acquisition that follows the cancellation in the log finds its
// waiter canceled. One that precedes it may be granted, so nothing is canceled while an acquisition is proposed, or may wait
// for the end of a hold. Grants of this term are answered by this leader only, so it knows which holders were not told.
func (l *leader) cancelAbandoned() {
	if (l.ticks+int(l.g.id))%cancelInterval != 0 {
		return
	}
	for _, x := range l.g.part.Leases().Waiters() {
		l.acquires.seen(x.ID, x.Name, l.now)
	}
	abandoned := l.acquires.abandoned
	if len(abandoned) == 0 || !l.g.rep.Serving() || l.shared.hold.id != 0 {
		return
	}
	now := l.g.clockNow()
	for _, id := range slices.SortedFunc(maps.Keys(abandoned), command.WaiterID.Compare) {
		if l.now-abandoned[id].since < cancelAfter || l.g.acquiring(id) {
			continue
		}
		l.proposeMaintenance(&command.Command{
			Kind: command.KindCancelLease, Clock: now, Lease: &command.Lease{Name: []byte(abandoned[id].name), Waiter: id},
		})
		delete(abandoned, id)
	}
}

// acquiring reports whether an acquisition of this waiter is proposed and not yet applied.
func (g *group) acquiring(id command.WaiterID) bool {
	return g.rep.HasPending(func(t replica.Tag) bool {
		op, ok := t.(*Op)
		return ok && op.Acquire != nil && op.Acquire.Waiter == id
	})
}

// noteGranted tracks holders that have not been told. A holder whose request was canceled before the answer counts as
// abandoned. If the lock was granted by an earlier entry, or in an earlier term, another request may have told the holder, and
// nothing changes.
func (g *group) noteGranted(op *Op, res *command.Result, term uint64) {
	if op.Acquire == nil || g.lead == nil || res.Lease == nil || res.Lease.Kind != command.LeaseGranted {
		return
	}
	if !op.Acquire.Canceled.Load() {
		delete(g.lead.acquires.abandoned, op.Acquire.Waiter)
		return
	}
	if res.Lease.AlreadyGranted || !g.leadsTerm(term) {
		return
	}
	c, err := command.Decode(op.Data)
	if err == nil && c.Lease != nil {
		g.lead.acquires.abandoned[op.Acquire.Waiter] = abandonedWaiter{string(c.Lease.Name), g.host.now}
	}
}

// isQueued reports whether an applied acquisition must wait for the holder.
func isQueued(op *Op, res *command.Result) bool {
	return op.Acquire != nil && res.Lease != nil && res.Lease.Kind == command.LeaseQueued
}
