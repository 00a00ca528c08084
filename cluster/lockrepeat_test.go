package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// abandonGrant has n grant a lock to a request that has ended while its entry was committed.
func abandonGrant(t *testing.T, n *Node, r keys.LockRequest) {
	t.Helper()
	p, err := n.Partition(r.Name)
	if err != nil {
		t.Fatal(err)
	}
	id := command.SharedWaiter(r.Key, 1)
	acquire := command.Append(nil, &command.Command{Kind: command.KindAcquireLease, Lease: &command.Lease{
		Name: r.Name, Waiter: id, Retried: true, Owner: r.Owner, TTL: command.Millis(r.TTL.Milliseconds()),
	}})
	done := make(chan error, 1)
	op := &worker.Op{
		Group: p, Kind: worker.Write, Data: acquire, Acquire: &worker.PendingAcquire{Waiter: id},
		Done: func(op *worker.Op) { done <- op.Err },
	}
	op.Acquire.Canceled.Store(true)
	n.executor.Do(func(w *worker.Worker) { w.Submit(op) })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// A request with an idempotency key and without a wait ends before it hears of its grant. The client repeats it, and is told. The
// leader must not cancel that lock as abandoned.
func TestRepeatedTryLockKeepsItsLock(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n, ctx := c.nodes[0], t.Context()
		request := func(name string, key byte) keys.LockRequest {
			return keys.LockRequest{Name: []byte(name), Owner: "alice", TTL: time.Hour, Key: &command.IdempotencyKey{Hash: [16]byte{key}}}
		}
		repeated, notRepeated := request("{m}/repeated", 1), request("{m}/not repeated", 2)
		_, err := n.AcquireLock(ctx, request("{m}/first", 3)) // waits for a leader
		c.must("first request", err)
		abandonGrant(t, n, repeated)
		abandonGrant(t, n, notRepeated)
		alice, err := n.AcquireLock(ctx, repeated)
		c.must("repeated request", err)

		n.executor.Do(func(w *worker.Worker) { w.SetTime(10 * time.Minute) })
		c.wait("the cancellation of the lock that nobody asked for", func() bool {
			_, err := n.ReadLock(ctx, notRepeated.Name)
			return errors.Is(err, engine.ErrNotFound)
		})
		bob, err := n.AcquireLock(ctx, keys.LockRequest{Name: repeated.Name, Owner: "bob", TTL: time.Hour})
		if held := (*keys.LockHeldError)(nil); !errors.As(err, &held) {
			t.Fatalf("alice holds token %d; bob got token %d, %v", alice.Token, bob.Token, err)
		}
	})
}
