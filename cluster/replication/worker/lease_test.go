package worker_test

import (
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/lease"
)

func waiterID(n uint64) command.WaiterID {
	return command.WaiterID{Node: 1, Incarnation: 1, Number: n}
}

// acquire returns an acquisition of the lock "m" in partition 0 by waiter n.
func acquire(n uint64, ttl, wait command.Millis) *worker.Op {
	op := leaseOp(command.KindAcquireLease, command.Lease{Waiter: waiterID(n), Owner: "o", TTL: ttl, Wait: wait})
	op.Acquire = &worker.PendingAcquire{Waiter: waiterID(n)}
	return op
}

func leaseOp(k command.Kind, l command.Lease) *worker.Op {
	l.Name = []byte(keyIn(0, "m"))
	return &worker.Op{Group: 0, Kind: worker.Write, Data: command.Append(nil, &command.Command{Kind: k, Lease: &l})}
}

func release(token command.Version) *worker.Op {
	return leaseOp(command.KindReleaseLease, command.Lease{FencingToken: token})
}

// passTicks lets time pass in ticks.
func (m *testNode) passTicks(d time.Duration) {
	m.t.Helper()
	const tick = 100 * time.Millisecond
	for ; d > 0; d -= tick {
		m.now += tick
		m.worker.Tick(m.now)
		m.settle()
	}
}

func (a *answer) wantLease(t testing.TB, kind command.LeaseReplyKind) command.Version {
	t.Helper()
	a.want(t, nil)
	l := a.op.Result.Lease
	if l == nil || l.Kind != kind {
		t.Fatalf("got %+v, want kind %d", l, kind)
	}
	return l.FencingToken
}

func (m *testNode) lease(t testing.TB) (lease.Lease, error) {
	t.Helper()
	a := m.ask(&worker.Op{Group: 0, Kind: worker.Read, LeaseName: []byte(keyIn(0, "m"))})
	m.settle()
	return a.op.Lease, a.err
}

func TestLocksAreGrantedInOrder(t *testing.T) {
	m := ready(t)
	first := m.ask(acquire(1, 10_000, 0))
	m.settle()
	token := first.wantLease(t, command.LeaseGranted)
	second, third := m.askAndWait(acquire(2, 10_000, 60_000)), m.askAndWait(acquire(3, 10_000, 60_000))
	if l, err := m.lease(t); err != nil || l.Waiters != 2 || l.FencingToken != token {
		t.Fatalf("%+v, %v", l, err)
	}
	m.askAndSettle(release(token))
	next := second.wantLease(t, command.LeaseGranted)
	third.wantPending(t)
	m.askAndSettle(release(next))
	last := third.wantLease(t, command.LeaseGranted)
	if token >= next || next >= last {
		t.Fatalf("tokens %d, %d, %d", token, next, last)
	}
	m.askAndSettle(release(last))
	if _, err := m.lease(t); !errors.Is(err, engine.ErrNotFound) {
		t.Fatalf("at the end: %v", err)
	}
}

// A lock expires by the worker's monotonic clock alone.
func TestLocksExpire(t *testing.T) {
	m := ready(t)
	m.askAndSettle(acquire(1, 1000, 0))
	next := m.askAndWait(acquire(2, 1000, 60_000))
	brief := m.askAndWait(acquire(3, 1000, 300))
	m.passTicks(900 * time.Millisecond)
	next.wantPending(t)
	brief.wantLease(t, command.LeaseHeld)
	before := m.now
	m.now = 0 // a clock that goes back is ignored
	m.worker.Tick(m.now)
	m.settle()
	next.wantPending(t)
	m.now = before
	m.passTicks(600 * time.Millisecond)
	next.wantLease(t, command.LeaseGranted)
	m.passTicks(1500 * time.Millisecond)
	if _, err := m.lease(t); !errors.Is(err, engine.ErrNotFound) {
		t.Fatalf("at the end: %v", err)
	}
}

// A waiter that no request asks for is canceled after a while, and so is a holder that was not told. If it asks again in time
// it keeps its place.
func TestAbandonedWaitersAreCanceled(t *testing.T) {
	m := ready(t)
	first := m.ask(acquire(1, 600_000, 0))
	m.settle()
	gone, back := acquire(2, 600_000, 600_000), acquire(3, 600_000, 600_000)
	goneAnswer, backAnswer := m.askAndWait(gone), m.askAndWait(back)
	for _, op := range []*worker.Op{gone, back} {
		op.Acquire.Canceled.Store(true)
		m.worker.CancelAcquire(0, op.Acquire)
	}
	goneAnswer.want(t, replica.ErrDropped)
	backAnswer.want(t, replica.ErrDropped)
	again := m.askAndWait(acquire(3, 600_000, 600_000))
	m.askAndSettle(release(first.wantLease(t, command.LeaseGranted))) // to a waiter that is not told
	if l, err := m.lease(t); err != nil || l.Waiters != 1 {
		t.Fatalf("%+v, %v", l, err)
	}
	again.wantPending(t)
	m.passTicks(8 * time.Second)
	again.wantLease(t, command.LeaseGranted)
	late := m.ask(acquire(2, 600_000, 600_000))
	m.settle()
	late.wantLease(t, command.LeaseEnded)
}

// The last leader may have told a holder although this leader applies the grant. So the holder does not count as abandoned.
func TestHoldersOfLastLeaderAreNotAbandoned(t *testing.T) {
	lapse := command.Append(nil, &command.Command{Kind: command.KindExpireLeases, Clock: 2000, Limit: lease.MaxExpire})
	m := newLeader(t, acquire(1, 1000, 0).Data, acquire(2, 600_000, 600_000).Data, lapse)
	const last = 24 // the entry of the new term
	m.follow(last)
	if l, err := m.lease(t); err != nil || l.TTL != 600_000 {
		t.Fatalf("the second waiter does not hold it: %+v, %v", l, err)
	}
	m.sent = nil
	for range 40 {
		m.passTicks(200 * time.Millisecond)
		m.follow(last)
	}
	for _, msg := range m.sent {
		for _, e := range msg.GetEntries() {
			if c, err := command.Decode(e.GetData()); err == nil && c.Kind == command.KindCancelLease {
				t.Fatalf("its lock is canceled: %+v", c.Lease)
			}
		}
	}
}

// A second request of the same waiter replaces the first, whose client has gone.
func TestAcquireReplacesEarlierRequest(t *testing.T) {
	m := ready(t)
	first := m.ask(acquire(1, 600_000, 0))
	m.settle()
	old := m.askAndWait(acquire(2, 600_000, 600_000))
	again := m.askAndWait(acquire(2, 600_000, 600_000))
	old.want(t, replica.ErrDropped)
	m.askAndSettle(release(first.wantLease(t, command.LeaseGranted)))
	again.wantLease(t, command.LeaseGranted)
	m.worker.Close()
}

func TestPendingAcquiresAreAnsweredOnClose(t *testing.T) {
	m := ready(t)
	m.askAndSettle(acquire(1, 600_000, 0))
	earlier := m.askAndWait(acquire(2, 600_000, 600_000))
	m.worker.Close()
	earlier.want(t, replica.ErrDropped)
}

// A lock does not change its holder while a transaction in doubt has it in a condition.
func TestLockChangeWaitsForTransactions(t *testing.T) {
	m := ready(t)
	first := m.ask(acquire(1, 600_000, 0))
	m.settle()
	token := first.wantLease(t, command.LeaseGranted)
	c := txnPart{p: 0, seq: 1, puts: []string{"k"}, value: "v"}
	op := c.command(command.KindPrepare, func(x *command.Txn) {
		x.Prepare = &command.Prepare{
			Protocol: command.Auto, Participants: []ring.PartitionID{0}, Partitions: 2,
			If: []command.TxnCondition{{Test: command.TestFencingToken, Key: []byte(keyIn(0, "m")), Want: token}},
		}
	})
	if r := reply(t, m.askAndSettle(op)); r.Kind != command.ReplyYes || !r.Vote.If[0].Holds {
		t.Fatalf("%+v", r)
	}
	out := m.askAndWait(release(token))
	m.askAndSettle(c.commit())
	out.wantLease(t, command.LeaseReleased)
}

// A waiter that asks again just when it gets the lock is told, and does not count as abandoned.
func TestGrantDuringRepeatedAcquire(t *testing.T) {
	m := ready(t)
	first := m.ask(acquire(1, 600_000, 0))
	m.settle()
	left := acquire(2, 600_000, 600_000)
	m.askAndWait(left)
	left.Acquire.Canceled.Store(true)
	m.worker.CancelAcquire(0, left.Acquire)
	out := m.ask(release(first.wantLease(t, command.LeaseGranted)))
	again := m.ask(acquire(2, 600_000, 600_000)) // behind the release in the log, before that is applied
	m.settle()
	out.wantLease(t, command.LeaseReleased)
	token := again.wantLease(t, command.LeaseGranted)
	m.passTicks(8 * time.Second)
	if l, err := m.lease(t); err != nil || l.FencingToken != token {
		t.Fatalf("the holder has lost it: %+v, %v", l, err)
	}
}

// A holder that was not told asks again, and its request takes longer to commit than cancelAfter. The answer says that it holds
// the lock, so the leader must not cancel it behind that request.
func TestGrantWithSlowDisk(t *testing.T) {
	m := ready(t)
	first := m.ask(acquire(1, 600_000, 0))
	m.settle()
	left := acquire(2, 600_000, 600_000)
	m.askAndWait(left)
	left.Acquire.Canceled.Store(true)
	m.worker.CancelAcquire(0, left.Acquire)
	m.askAndSettle(release(first.wantLease(t, command.LeaseGranted)))
	again := m.ask(acquire(2, 600_000, 600_000))
	m.now += 10 * time.Second
	for range 10 {
		m.worker.Tick(m.now)
	}
	m.settle()
	token := again.wantLease(t, command.LeaseGranted)
	if l, err := m.lease(t); err != nil || l.FencingToken != token {
		t.Fatalf("the holder has lost it: %+v, %v", l, err)
	}
}

// A canceled request may be applied after another request has told the waiter that it holds the lock. Then nothing changes. If
// no request has told it, the lock is canceled.
func TestCanceledAcquireIsAppliedLate(t *testing.T) {
	for name, told := range map[string]bool{"told": true, "not told": false} {
		t.Run(name, func(t *testing.T) {
			m := ready(t)
			first := m.ask(acquire(1, 600_000, 0))
			m.settle()
			second := acquire(2, 600_000, 600_000)
			answer := m.askAndWait(second)
			if !told {
				second.Acquire.Canceled.Store(true)
				m.worker.CancelAcquire(0, second.Acquire)
			}
			m.askAndSettle(release(first.wantLease(t, command.LeaseGranted)))
			if told {
				answer.wantLease(t, command.LeaseGranted)
			}
			late := acquire(2, 600_000, 600_000)
			late.Acquire.Canceled.Store(true)
			m.askAndSettle(late)
			m.passTicks(8 * time.Second)
			if _, err := m.lease(t); told != (err == nil) {
				t.Fatalf("8 s after it was granted: %v", err)
			}
		})
	}
}
