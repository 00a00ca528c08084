package lease

import (
	"cmp"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// operation is a command about one lease while it is applied.
type operation struct {
	t   *Table
	b   engine.Batch
	cmd *command.Lease
	rec record // of the lease, as the command found it
}

// Apply applies an acquire, a cancel, a renewal or a release.
func (t *Table) Apply(b engine.Batch, c *command.Command) (command.Result, error) {
	rec, err := readRecord(b, t.id, c.Lease.Name)
	if err != nil {
		return command.Result{}, err
	}
	o := operation{t: t, b: b, cmd: c.Lease, rec: rec}
	switch c.Kind {
	case command.KindAcquireLease:
		return o.acquire()
	case command.KindCancelLease:
		return o.cancel()
	case command.KindRenewLease:
		return o.renew()
	}
	return o.release()
}

func result(r *command.LeaseReply, err error) (command.Result, error) {
	if err != nil {
		return command.Result{}, err
	}
	return command.Result{Status: command.StatusLease, Lease: r}, nil
}

// lockedByTxn returns the response to a command that would change the holder of a lease while a transaction has its name locked.
// Nothing was changed (R5): what the transaction saw at its vote still holds at its decision.
func (t *Table) lockedByTxn(name []byte) (command.Result, bool) {
	holder, locked := t.locks.Holder(command.LeaseSpace, name, true, command.TxnID{})
	if !locked {
		return command.Result{}, false
	}
	reply := &command.TxnReply{Kind: command.ReplyBlocked, Holder: holder}
	return command.Result{Status: command.StatusBlocked, Txn: reply}, true
}

func (o *operation) acquire() (command.Result, error) {
	t, cmd := o.t, o.cmd
	waiting := t.waiters[cmd.Waiter]
	_, ended := t.ended[cmd.Waiter]
	switch {
	case ended:
		return result(&command.LeaseReply{Kind: command.LeaseEnded}, nil)
	case o.rec.held() && o.rec.holder == cmd.Waiter:
		return o.alreadyGranted()
	case waiting != nil && waiting.name != string(cmd.Name):
		return command.Result{Status: command.StatusInvalid}, nil
	case waiting != nil:
		return o.alreadyWaiting(waiting)
	case !o.rec.held():
		if res, locked := t.lockedByTxn(cmd.Name); locked {
			return res, nil
		}
		return result(o.grant())
	case cmd.Wait == 0:
		return result(&command.LeaseReply{
			Kind: command.LeaseHeld, TTL: o.rec.remaining(t.meta.Clock), Owner: string(o.rec.owner),
		}, nil)
	case len(t.waiters) >= MaxWaiters, len(t.queues[string(cmd.Name)]) >= MaxQueue:
		return result(&command.LeaseReply{Kind: command.LeaseQueueFull}, nil)
	}
	w := &waiter{
		id: cmd.Waiter, name: string(cmd.Name), arrival: t.meta.Applied, owner: cmd.Owner, ttl: cmd.TTL,
		until: t.meta.Clock + cmd.Wait, retried: cmd.Retried,
	}
	return result(&command.LeaseReply{Kind: command.LeaseQueued}, t.addWaiter(o.b, w))
}

// alreadyGranted answers the retry of an acquire that holds the lease. The record notes that there was a retry, for the end of
// the lease.
func (o *operation) alreadyGranted() (command.Result, error) {
	rec := o.rec
	if !rec.retried {
		rec.retried = true
		if err := o.t.write(o.b, o.cmd.Name, &o.rec, &rec); err != nil {
			return command.Result{}, err
		}
	}
	return result(&command.LeaseReply{
		Kind: command.LeaseGranted, FencingToken: rec.token, TTL: rec.remaining(o.t.meta.Clock), Owner: string(rec.owner),
		AlreadyGranted: true,
	}, nil)
}

func (o *operation) alreadyWaiting(w *waiter) (command.Result, error) {
	if !w.retried {
		w.retried = true
		if err := o.t.writeWaiter(o.b, w); err != nil {
			return command.Result{}, err
		}
	}
	return result(&command.LeaseReply{Kind: command.LeaseQueued}, nil)
}

func (o *operation) grant() (*command.LeaseReply, error) {
	rec := o.t.newRecord(o.cmd.Waiter, o.cmd.Owner, o.cmd.TTL, o.cmd.Retried)
	return &command.LeaseReply{Kind: command.LeaseGranted, FencingToken: rec.token, TTL: rec.ttl, Owner: o.cmd.Owner},
		o.t.write(o.b, o.cmd.Name, &o.rec, &rec)
}

// newRecord returns the record of a granted lease. Its fencing token is a new revision of the partition, so it is larger than all
// earlier tokens of the name. One millisecond is added to the TTL, because the partition clock is rounded down.
func (t *Table) newRecord(holder command.WaiterID, owner string, ttl command.Millis, retried bool) record {
	t.meta.Revision++
	return record{
		token: t.meta.Revision, holder: holder, retried: retried, ttl: ttl, expiresAt: t.meta.Clock + ttl + 1, owner: []byte(owner),
	}
}

// cancel ends a waiter, or the lease that it was granted: the node that cancels has reported the grant to nobody and never will.
// The waiter is remembered, as its acquire may still arrive.
func (o *operation) cancel() (command.Result, error) {
	t, id := o.t, o.cmd.Waiter
	reply := &command.LeaseReply{Kind: command.LeaseEnded}
	w := t.waiters[id]
	holds := o.rec.held() && o.rec.holder == id
	switch {
	case w != nil && w.name != string(o.cmd.Name):
		return command.Result{Status: command.StatusInvalid}, nil
	case w != nil:
		reply.Events = append(reply.Events, command.LeaseEvent{Waiter: id, Name: w.name, Kind: command.LeaseEnded})
		if err := t.removeWaiter(o.b, w); err != nil {
			return command.Result{}, err
		}
	case holds:
		if res, locked := t.lockedByTxn(o.cmd.Name); locked {
			return res, nil
		}
		if err := o.end(reply); err != nil {
			return command.Result{}, err
		}
	}
	return result(reply, t.rememberEnded(o.b, id))
}

func (o *operation) renew() (command.Result, error) {
	if !o.rec.held() || o.rec.token != o.cmd.FencingToken {
		return result(&command.LeaseReply{Kind: command.LeaseLost}, nil)
	}
	rec := o.rec
	rec.ttl = cmp.Or(o.cmd.TTL, rec.ttl)
	rec.expiresAt = o.t.meta.Clock + rec.ttl + 1
	return result(&command.LeaseReply{Kind: command.LeaseGranted, FencingToken: rec.token, TTL: rec.ttl, Owner: string(rec.owner)},
		o.t.write(o.b, o.cmd.Name, &o.rec, &rec))
}

func (o *operation) release() (command.Result, error) {
	if !o.rec.held() || o.rec.token != o.cmd.FencingToken {
		return result(&command.LeaseReply{Kind: command.LeaseLost}, nil)
	}
	if res, locked := o.t.lockedByTxn(o.cmd.Name); locked {
		return res, nil
	}
	reply := &command.LeaseReply{Kind: command.LeaseReleased}
	return result(reply, o.end(reply))
}

// end takes the lease from its holder and grants it to the first waiter, if there is one. It adds that event to reply.
func (o *operation) end(reply *command.LeaseReply) error {
	t := o.t
	if o.rec.retried {
		if err := t.rememberEnded(o.b, o.rec.holder); err != nil {
			return err
		}
	}
	next := t.first(o.cmd.Name)
	if next == nil {
		return t.remove(o.b, o.cmd.Name, &o.rec)
	}
	if err := t.removeWaiter(o.b, next); err != nil {
		return err
	}
	rec := t.newRecord(next.id, next.owner, next.ttl, next.retried)
	reply.Events = append(reply.Events, command.LeaseEvent{
		Waiter: next.id, Name: next.name, Kind: command.LeaseGranted, FencingToken: rec.token, TTL: rec.ttl, Owner: next.owner,
	})
	return t.write(o.b, o.cmd.Name, &o.rec, &rec)
}
