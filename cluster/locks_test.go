package cluster

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/engine"
)

type locked struct {
	lock keys.Lock
	err  error
}

// lockVia asks node i for a lock and returns where the answer will come.
func (c *testCluster) lockVia(ctx context.Context, i int, name, owner string, ttl, wait time.Duration) <-chan locked {
	out := make(chan locked, 1)
	go func() {
		l, err := c.nodes[i].AcquireLock(ctx, keys.LockRequest{Name: []byte(name), Owner: owner, TTL: ttl, Wait: wait})
		out <- locked{l, err}
	}()
	return out
}

// had waits until a request for a lock has succeeded.
func (c *testCluster) had(what string, from <-chan locked) keys.Lock {
	c.t.Helper()
	select {
	case got := <-from:
		c.must(what, got.err)
		return got.lock
	case <-time.After(60 * time.Second):
		c.t.Fatalf("%s: no answer", what)
	}
	return keys.Lock{}
}

// waiters waits until so many wait for a lock.
func (c *testCluster) waiters(i int, name string, want int) {
	c.t.Helper()
	c.wait(fmt.Sprintf("%d waiters", want), func() bool {
		l, err := c.nodes[i].ReadLock(c.t.Context(), []byte(name))
		return err == nil && l.Waiters == want
	})
}

// A lock passes to its waiters in the order of arrival, at whichever node they wait, with growing tokens. A client that
// disconnects leaves the queue.
func TestLocksOverNodes(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		first := c.had("first", c.lockVia(ctx, 0, "m", "w0", time.Minute, 0))
		var held *keys.LockHeldError
		if got := <-c.lockVia(ctx, 1, "m", "w1", time.Minute, 0); !errors.As(got.err, &held) || held.Owner != "w0" || held.TTL <= 0 {
			t.Fatalf("%+v", got)
		}
		var line []<-chan locked
		for i := range 6 {
			line = append(line, c.lockVia(ctx, i%3, "m", fmt.Sprint("w", i+1), time.Minute, time.Minute))
			c.waiters(2, "m", i+1)
		}
		hung, hang := context.WithCancel(ctx)
		gone := c.lockVia(hung, 1, "m", "gone", time.Minute, time.Minute)
		c.waiters(0, "m", 7)
		hang()
		if got := <-gone; got.err == nil {
			t.Fatal("the disconnected client got the lock")
		}
		c.waiters(0, "m", 6)
		token := first.Token
		for i, next := range line {
			c.must("release", c.nodes[(i+1)%3].ReleaseLock(ctx, []byte("m"), token))
			l := c.had(fmt.Sprint("turn ", i), next)
			if l.Owner != fmt.Sprint("w", i+1) || l.Token <= token {
				t.Fatalf("%+v after token %d", l, token)
			}
			token = l.Token
		}
		if _, err := c.nodes[0].RenewLock(ctx, []byte("m"), token-1, 0); !errors.Is(err, keys.ErrLockLost) {
			t.Fatalf("renewed with another's token: %v", err)
		}
		if l, err := c.nodes[1].RenewLock(ctx, []byte("m"), token, time.Hour); err != nil || l.TTL != time.Hour {
			t.Fatalf("renewed: %+v, %v", l, err)
		}
		c.must("release", c.nodes[2].ReleaseLock(ctx, []byte("m"), token))
		if err := c.nodes[2].ReleaseLock(ctx, []byte("m"), token); !errors.Is(err, keys.ErrLockLost) {
			t.Fatalf("released twice: %v", err)
		}
		if _, err := c.nodes[0].ReadLock(ctx, []byte("m")); !errors.Is(err, engine.ErrNotFound) {
			t.Fatalf("at the end: %v", err)
		}
	})
}

// A change of leaders keeps the waiters and their order. A lock that its holder does not renew passes on when its TTL ends.
func TestWaitersSurviveTheirLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		p, err := c.nodes[0].router.Partition([]byte("m"))
		c.must("partition", err)
		leads := int(c.nodes[0].router.Leader(p)) - 1
		a, b := (leads+1)%3, (leads+2)%3
		first := c.had("first", c.lockVia(ctx, a, "m", "first", 5*time.Second, 0))
		second := c.lockVia(ctx, a, "m", "second", 2*time.Second, time.Minute)
		c.waiters(a, "m", 1)
		third := c.lockVia(ctx, b, "m", "third", time.Minute, time.Minute)
		c.waiters(a, "m", 2)
		c.must("close the leader", c.nodes[leads].Close())
		l2 := c.had("second", second)
		l3 := c.had("third", third)
		if first.Token >= l2.Token || l2.Token >= l3.Token || l2.Owner != "second" || l3.Owner != "third" {
			t.Fatalf("%+v, %+v, %+v", first, l2, l3)
		}
	})
}
