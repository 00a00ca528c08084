package clienttest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
)

func start(t *testing.T) (*clienttest.Cluster, *client.Client) {
	t.Helper()
	cluster := clienttest.New(2)
	t.Cleanup(cluster.Close)
	c, err := client.New(client.Config{Nodes: cluster.Addrs()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return cluster, c
}

func TestAdvanceExpiresKeys(t *testing.T) {
	cluster, c := start(t)
	ctx := t.Context()
	w, err := c.Watch(ctx, "hold/")
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	for key, ttl := range map[string]time.Duration{"hold/c": time.Minute, "hold/b": 2 * time.Minute, "hold/a": 3 * time.Minute} {
		if _, err := c.Put(ctx, key, nil, client.TTL(ttl)); err != nil {
			t.Fatal(err)
		}
	}
	cluster.Advance(2*time.Minute - time.Millisecond)
	if item, err := c.Get(ctx, "hold/b"); err != nil || item.TTL != time.Millisecond {
		t.Errorf("just before its end: %+v, %v", item, err)
	}
	cluster.Advance(time.Millisecond)
	if _, err := c.Get(ctx, "hold/b"); !errors.Is(err, client.ErrNotFound) {
		t.Errorf("at its end: %v", err)
	}
	var expired string
	for range 5 { // three puts, two ends
		e, err := w.Next(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if e.Kind == client.EventExpire {
			expired += fmt.Sprint(e.Key, " ")
		}
	}
	if expired != "hold/c hold/b " {
		t.Errorf("watchers were told of %s", expired)
	}
}

func TestAdvanceExpiresLocks(t *testing.T) {
	cluster, c := start(t)
	ctx := t.Context()
	first, err := c.Lock(ctx, "m", client.LockTTL(time.Hour), client.LockOwner("first"))
	if err != nil {
		t.Fatal(err)
	}
	next := make(chan error, 1)
	go func() {
		lock, err := c.Lock(ctx, "m", client.LockOwner("second"))
		if err == nil {
			err = lock.Unlock(context.WithoutCancel(ctx))
		}
		next <- err
	}()
	for {
		if state, err := c.LockState(ctx, "m"); err != nil {
			t.Fatal(err)
		} else if *state.Waiters == 1 {
			break
		}
	}
	cluster.Advance(time.Hour)
	if err := <-next; err != nil {
		t.Errorf("the next in the queue: %v", err)
	}
	if err := first.Unlock(ctx); !errors.Is(err, api.ErrLockLost) {
		t.Errorf("the first holder: %v", err)
	}
}

func TestAdvanceForgetsAnswers(t *testing.T) {
	cluster, c := start(t)
	txn := client.NewTxn().Add("n", 1).IdempotencyKey("k")
	for _, step := range []struct {
		after    time.Duration
		replayed bool
	}{{0, false}, {24*time.Hour - 1, true}, {1, false}} {
		cluster.Advance(step.after)
		if r, err := c.Transact(t.Context(), txn); err != nil || r.Replayed != step.replayed {
			t.Errorf("%v later: %+v, %v", step.after, r, err)
		}
	}
}

// TestAdvanceByATTLEndsIt covers all ways to set a TTL, in several steps, so that an error of a millisecond would show.
func TestAdvanceByATTLEndsIt(t *testing.T) {
	cluster, c := start(t)
	ctx := t.Context()
	const ttl = time.Hour
	_, plain := c.Put(ctx, "plain", nil, client.TTL(ttl))
	_, once := c.Put(ctx, "once", nil, client.TTL(ttl), client.IdempotencyKey("k"))
	_, inTxn := c.Transact(ctx, client.NewTxn().Put("put", nil, client.TTL(ttl)).Add("add", 1, client.CounterTTL(ttl)).
		Put("touch", nil).Touch("touch", ttl))
	_, locked := c.Lock(ctx, "m", client.LockTTL(ttl))
	if err := errors.Join(plain, once, inTxn, locked); err != nil {
		t.Fatal(err)
	}
	left := ttl
	for _, step := range []time.Duration{0, time.Millisecond, ttl / 2, ttl/2 - 3*time.Millisecond} {
		cluster.Advance(step)
		left -= step
		if lock, err := c.LockState(ctx, "m"); err != nil || lock.TTL != left {
			t.Errorf("the lock has %v left, want %v: %v", lock.TTL, left, err)
		}
		for _, key := range []string{"plain", "once", "put", "add", "touch"} {
			if item, err := c.Get(ctx, key); err != nil || item.TTL != left {
				t.Errorf("%s has %v left, want %v: %v", key, item.TTL, left, err)
			}
		}
	}
	cluster.Advance(left)
	if n, err := c.Count(ctx, ""); n != 0 || err != nil {
		t.Errorf("%d keys are left: %v", n, err)
	}
	if _, err := c.LockState(ctx, "m"); !errors.Is(err, client.ErrLockNotFound) {
		t.Errorf("the lock at its end: %v", err)
	}
}
