package lease

import (
	"slices"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// NextExpiry returns a time before which no lease and no wait expires, false if there are none. When the partition clock reaches
// it, the leader proposes KindExpireLeases.
func (t *Table) NextExpiry() (command.Millis, bool) { return t.next, t.next != layout.Never }

// Expire ends the leases, waits and memories of ended waiters whose time has passed, the oldest first and at most MaxExpire.
// Until that entry is applied, a lease is held and a waiter waits, whatever the clock says.
func (t *Table) Expire(b engine.Batch, c *command.Command) (command.Result, error) {
	until := t.meta.Clock
	if c.Level >= feature.ExactLockExpiry {
		until = min(until, c.Clock)
	}
	expired, err := t.expired(b, until, int(min(c.Limit, MaxExpire)))
	if err != nil {
		return command.Result{}, err
	}
	reply := &command.LeaseReply{Kind: command.LeasesExpired}
	for _, x := range expired {
		if err := t.expire(b, x, reply); err != nil {
			return command.Result{}, err
		}
	}
	if err := t.findNext(b); err != nil {
		return command.Result{}, err
	}
	return command.Result{Status: command.StatusLease, Count: uint32(len(expired)), Lease: reply}, nil
}

func (t *Table) expire(b engine.Batch, x layout.LeaseExpiry, reply *command.LeaseReply) error {
	if x.Kind == layout.ExpiryOfLease {
		return t.expireLease(b, x, reply)
	}
	id, err := layout.SplitWaiterID(x.Of)
	if err != nil {
		return err
	}
	if x.Kind == layout.ExpiryOfWait {
		return t.expireWaiter(b, id, reply)
	}
	delete(t.ended, id)
	if err := b.Delete(layout.WaiterExpiryKey(t.id, x.At, layout.ExpiryOfEndedWaiter, id)); err != nil {
		return err
	}
	return b.Delete(layout.WaiterKey(t.id, layout.BucketEndedWaiter, id))
}

func (t *Table) expireLease(b engine.Batch, x layout.LeaseExpiry, reply *command.LeaseReply) error {
	rec, err := readRecord(b, t.id, x.Of)
	if err != nil {
		return err
	}
	if !rec.held() || rec.expiresAt != x.At {
		return engine.Corruptf("partition %d lease %q: the index says that it expires at %d, its record at %d", t.id, x.Of, x.At,
			rec.expiresAt)
	}
	o := operation{t: t, b: b, cmd: &command.Lease{Name: x.Of}, rec: rec}
	return o.end(reply)
}

// expireWaiter ends a wait, unless the same entry has granted the lease to the waiter already.
func (t *Table) expireWaiter(b engine.Batch, id command.WaiterID, reply *command.LeaseReply) error {
	w := t.waiters[id]
	if w == nil {
		return nil
	}
	rec, err := readRecord(b, t.id, []byte(w.name))
	if err != nil {
		return err
	}
	reply.Events = append(reply.Events, command.LeaseEvent{
		Waiter: id, Name: w.name, Kind: command.LeaseHeld, TTL: rec.remaining(t.meta.Clock), Owner: string(rec.owner),
	})
	if err := t.removeWaiter(b, w); err != nil || !w.retried {
		return err
	}
	return t.rememberEnded(b, id)
}

// expired returns the first entries of the expiry index up to a time, without leases that a transaction has locked.
func (t *Table) expired(r engine.Reader, until command.Millis, limit int) ([]layout.LeaseExpiry, error) {
	if limit == 0 || t.next > until {
		return nil, nil
	}
	var expired []layout.LeaseExpiry
	start, end := layout.LeaseExpiryKey(t.id, t.next, 0, nil), layout.LeaseExpiryKey(t.id, until+1, 0, nil)
	err := r.Scan(start, end, true, func(k, _ []byte) (bool, error) {
		x, err := layout.SplitLeaseExpiryKey(k)
		if err != nil {
			return false, err
		}
		if !t.locked(&x) {
			x.Of = slices.Clone(x.Of)
			expired = append(expired, x)
		}
		return len(expired) < limit, nil
	})
	return expired, err
}

// MayDefer reports whether Deferred can find a lease.
func (t *Table) MayDefer(until command.Millis) bool {
	return t.locks.Len() > 0 && min(t.next, t.nextLocked) <= until
}

// Deferred returns the leases that would expire by a time if no transaction had locked them. It looks at the first MaxExpire that are due.
func (t *Table) Deferred(r engine.Reader, until command.Millis) (names []string, err error) {
	start, end := layout.LeaseExpiryKey(t.id, min(t.next, t.nextLocked), 0, nil), layout.LeaseExpiryKey(t.id, until+1, 0, nil)
	due := 0
	err = r.Scan(start, end, true, func(k, _ []byte) (bool, error) {
		x, err := layout.SplitLeaseExpiryKey(k)
		if err == nil && t.locked(&x) {
			names = append(names, string(x.Of))
		}
		due++
		return due < MaxExpire, err
	})
	return names, err
}

// locked reports whether x is the expiry of a lease whose name a transaction has locked.
func (t *Table) locked(x *layout.LeaseExpiry) bool {
	if x.Kind != layout.ExpiryOfLease {
		return false
	}
	_, locked := t.locks.Holder(command.LeaseSpace, x.Of, true, command.TxnID{})
	return locked
}

// findNext makes t.next exact. It skips leases that a transaction has locked; LocksReleased brings them back.
func (t *Table) findNext(r engine.Reader) error {
	if t.next == layout.Never {
		return nil
	}
	from := layout.LeaseExpiryKey(t.id, t.next, 0, nil)
	t.next = layout.Never
	_, end := layout.BucketRange(t.id, layout.BucketLeaseExpiry)
	return r.Scan(from, end, true, func(k, _ []byte) (bool, error) {
		x, err := layout.SplitLeaseExpiryKey(k)
		if err != nil {
			return false, err
		}
		if t.locked(&x) {
			t.nextLocked = min(t.nextLocked, x.At)
			return true, nil
		}
		t.next = x.At
		return false, nil
	})
}

// LocksReleased tells the table that a transaction has released its locks: leases that it had locked may expire now.
func (t *Table) LocksReleased() { t.next, t.nextLocked = min(t.next, t.nextLocked), layout.Never }
