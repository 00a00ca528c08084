package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func lost(l *client.Lock) bool { return isClosed(l.Lost()) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// awaitLost waits until the channel Lost is closed.
func awaitLost(t *testing.T, l *client.Lock) {
	t.Helper()
	select {
	case <-l.Lost():
	case <-time.After(20 * time.Second):
		t.Fatal("the loss was not told")
	}
}

func TestLockIsHandedOn(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := bank(t, 2)
		ctx := t.Context()
		first, err := c.Lock(ctx, "m", client.LockOwner("one"))
		if err != nil {
			t.Fatal(err)
		}
		var held *api.LockHeldError
		if _, err := c.TryLock(ctx, "m"); !errors.As(err, &held) || held.Holder.Owner != "one" {
			t.Fatalf("tried: %v", err)
		}
		brief, cancel := context.WithTimeout(ctx, 5*time.Second) // of which the last is for the ways
		defer cancel()
		if _, err := c.Lock(brief, "m"); !errors.As(err, &held) || held.Holder.Owner != "one" {
			t.Fatalf("waited briefly: %v", err)
		}
		next := make(chan *client.Lock, 1)
		go func() {
			l, err := c.Lock(ctx, "m", client.LockTTL(time.Minute))
			if err != nil {
				t.Error(err)
			}
			next <- l
		}()
		if err := first.Unlock(ctx); err != nil {
			t.Fatal(err)
		}
		second := <-next
		if second == nil || second.Token() <= first.Token() || lost(first) {
			t.Fatalf("%+v after %+v", second, first)
		}
		if err := first.Unlock(ctx); err != nil {
			t.Fatalf("a second time: %v", err)
		}
		if s, err := c.LockState(ctx, "m"); err != nil || s.Token != second.Token() || s.TTL != time.Minute {
			t.Fatalf("%+v, %v", s, err)
		}
		if err := second.Unlock(ctx); err != nil {
			t.Fatal(err)
		}
		if _, err := c.LockState(ctx, "m"); !errors.Is(err, api.ErrLockNotFound) {
			t.Fatalf("at the end: %v", err)
		}
	})
}

// This test shows that the next renewal notices that the lock was lost, and that the store rejects writes with its token.
func TestLockTakenAway(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 1)
		ctx := t.Context()
		l, err := c.Lock(ctx, "m", client.LockTTL(2*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		guarded := func() error {
			_, err := c.Transact(ctx, client.NewTxn().IfLock(l.Name(), l.Token()).Put("guarded", []byte("x")))
			return err
		}
		if err := guarded(); err != nil {
			t.Fatal(err)
		}
		cluster.BreakLock("m")
		awaitLost(t, l)
		if err := guarded(); !errors.Is(err, client.ErrConditionFailed) {
			t.Fatalf("after the loss: %v", err)
		}
		if err := l.Unlock(ctx); !errors.Is(err, api.ErrLockLost) {
			t.Fatalf("unlock: %v", err)
		}
	})
}

// This test shows that failed renewals are retried, and that the client reports the lock as lost before its TTL ends.
func TestLockThatCannotBeRenewed(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 1)
		const ttl = 3 * time.Second
		var failing atomic.Int64
		renewals := make(chan struct{}, 1000)
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method != http.MethodPut || !strings.HasPrefix(r.URL.Path, api.PathLocks) {
				return false
			}
			renewals <- struct{}{}
			if failing.Add(-1) < 0 {
				return false
			}
			panic(http.ErrAbortHandler)
		})
		failing.Store(2)
		l, err := c.Lock(t.Context(), "m", client.LockTTL(ttl))
		if err != nil {
			t.Fatal(err)
		}
		held := time.Now()
		for n := 0; n < 6; n++ {
			select {
			case <-renewals:
			case <-l.Lost():
				t.Fatalf("lost after %d renewals", n)
			}
		}
		if took := time.Since(held); took < ttl {
			t.Fatalf("renewed 6 times in %v", took)
		}
		failing.Store(1 << 40)
		begun := time.Now()
		awaitLost(t, l)
		if took := time.Since(begun); took >= ttl {
			t.Errorf("told after %v", took)
		}
		cluster.Nodes[0].Intercept(nil)
		if err := l.Unlock(t.Context()); err != nil {
			t.Errorf("unlock: %v", err)
		}
	})
}

// This test shows that Close stops the renewals and reports the locks as lost.
func TestLockOfAClosedClient(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := bank(t, 1)
		l, err := c.Lock(t.Context(), "m")
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
		awaitLost(t, l)
		if err := l.Unlock(t.Context()); !errors.Is(err, client.ErrClosed) {
			t.Fatalf("unlock: %v", err)
		}
		if _, err := c.Lock(t.Context(), "m"); !errors.Is(err, client.ErrClosed) {
			t.Fatalf("lock: %v", err)
		}
	})
}

// This test shows that the error names the holder if the lock is not acquired in time, even if the time ends between two
// requests.
func TestLockHeldIsTold(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 1)
		ctx, cancel := context.WithCancel(t.Context())
		asked := 0
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if asked++; asked == 1 {
				clienttest.WriteProblem(w, r, &api.LockHeldError{Holder: api.LockHolder{Owner: "one", TTLMs: 5}})
				return true
			}
			cancel()
			panic(http.ErrAbortHandler)
		})
		var held *api.LockHeldError
		if _, err := c.Lock(ctx, "m"); !errors.As(err, &held) || held.Holder.Owner != "one" {
			t.Fatalf("%v", err)
		}
	})
}

// This test shows that the node reports the end of LockWait, so that the outcome is never unknown, however short the wait is.
func TestLockWaitEnds(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := bank(t, 1)
		ctx := t.Context()
		first, err := c.Lock(ctx, "m", client.LockOwner("one"))
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range []time.Duration{-time.Second, 0, time.Nanosecond, time.Millisecond, 50 * time.Millisecond} {
			begun := time.Now()
			var held *api.LockHeldError
			_, err := c.Lock(ctx, "m", client.LockWait(d))
			if !errors.As(err, &held) || held.Holder.Owner != "one" || errors.Is(err, client.ErrUnknownOutcome) {
				t.Fatalf("%v: %v", d, err)
			}
			if took := time.Since(begun); took < d-time.Millisecond {
				t.Errorf("%v: gave up after %v", d, took)
			}
		}
		if err := first.Unlock(ctx); err != nil {
			t.Fatal(err)
		}
		second, err := c.Lock(ctx, "m", client.LockWait(0))
		if err != nil {
			t.Fatal(err)
		}
		if err := second.Unlock(ctx); err != nil {
			t.Fatal(err)
		}
	})
}

// This test shows that a lock is released if it was granted after its caller had left.
func TestLockOfOneWhoLeftIsGivenBack(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 1)
		ctx, cancel := context.WithCancel(t.Context())
		var posts atomic.Int64
		released := make(chan struct{})
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			switch r.Method {
			case http.MethodPost:
				if posts.Add(1) == 1 {
					<-time.After(time.Second) // more than a third of the TTL: it is renewed before it is handed out
				}
			case http.MethodPut:
				cancel()
				panic(http.ErrAbortHandler)
			case http.MethodDelete:
				close(released)
			}
			return false
		})
		if l, err := c.Lock(ctx, "m", client.LockTTL(2*time.Second)); err == nil || l != nil {
			t.Fatalf("%v, %v", l, err)
		}
		select {
		case <-released:
		case <-time.After(20 * time.Second):
			t.Fatal("nobody has the lock, and it was not given back")
		}
	})
}

// This test shows that a lock is released if the node grants it while its caller leaves.
func TestLockGrantedWhileTheCallerLeaves(t *testing.T) {
	transports(t, func(t *testing.T, hc *http.Client) {
		cluster := newCluster(t, 1)
		c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true, HTTPClient: hc})
		ctx, cancel := context.WithCancel(t.Context())
		cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if r.Method == http.MethodPost {
				cancel()
			}
			return false
		})
		l, err := c.Lock(ctx, "m", client.LockTTL(time.Hour))
		if l != nil || !errors.Is(err, context.Canceled) {
			t.Fatalf("%v, %v", l, err)
		}
		next, err := c.Lock(t.Context(), "m", client.LockWait(20*time.Second))
		if err != nil {
			t.Fatalf("nobody has the lock, and it was not given back: %v", err)
		}
		if err := next.Unlock(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// In this test the program ends as after Ctrl-C: it closes the client as soon as Lock has returned.
func TestUnusedLockIsReleasedDespiteClose(t *testing.T) {
	inBubble(t, func(t *testing.T, m *inMemory, c *client.Client) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		node, released := m.node, false
		m.node = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				time.Sleep(time.Second) // on synctest's clock
				released = r.Context().Err() == nil
			}
			node.ServeHTTP(w, r)
			if r.Method == http.MethodPost {
				cancel()
			}
		})
		_, err := c.Lock(ctx, "m")
		_ = c.Close()
		if !errors.Is(err, context.Canceled) || !released {
			t.Errorf("released %v: %v", released, err)
		}
	})
}

func TestGivingUpHidesNoOutage(t *testing.T) {
	inBubble(t, func(t *testing.T, m *inMemory, c *client.Client) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		m.node = asNode(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				<-ctx.Done()
				clienttest.WriteProblem(w, r, fmt.Errorf("%w: the request was withdrawn. n2 and n3 are down", api.ErrUnavailable))
			}
		})
		if _, err := c.Lock(ctx, "m"); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "n2 and n3 are down") {
			t.Error(err)
		}
	})
}

func TestBadLocks(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := bank(t, 1)
		for name, try := range map[string]func() (*client.Lock, error){
			"no name":  func() (*client.Lock, error) { return c.Lock(t.Context(), "") },
			"long":     func() (*client.Lock, error) { return c.TryLock(t.Context(), strings.Repeat("k", 1025)) },
			"no TTL":   func() (*client.Lock, error) { return c.Lock(t.Context(), "m", client.LockTTL(time.Nanosecond)) },
			"long TTL": func() (*client.Lock, error) { return c.Lock(t.Context(), "m", client.LockTTL(25*time.Hour)) },
			"owner": func() (*client.Lock, error) {
				return c.Lock(t.Context(), "m", client.LockOwner(strings.Repeat("o", 257)))
			},
		} {
			if l, err := try(); err == nil || l != nil || !errors.Is(err, api.ErrInvalid) && !errors.Is(err, api.ErrTooLarge) {
				t.Errorf("%s: %v, %v", name, l, err)
			}
		}
	})
}

func TestLockOwnerIsNotReplaced(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := bank(t, 1)
		for _, owner := range []string{"", "caf\xe9"} {
			var invalid *client.InvalidError
			if l, err := c.TryLock(t.Context(), "m", client.LockOwner(owner)); l != nil || !errors.As(err, &invalid) || invalid.Where != "owner" {
				t.Errorf("%q: %v, %v", owner, l, err)
			}
		}
	})
}

// This test shows that Done tells of every end of a lock, and that Close leaves the lock to its TTL.
func TestLockIsDone(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, other := bank(t, 1)
		for name, end := range map[string]func(*client.Client, *client.Lock) error{
			"unlock": func(_ *client.Client, l *client.Lock) error { return l.Unlock(t.Context()) },
			"close":  func(c *client.Client, _ *client.Lock) error { return c.Close() },
		} {
			c := newClient(t, client.Config{Nodes: cluster.Addrs()})
			l, err := c.Lock(t.Context(), name)
			if err != nil || isClosed(l.Done()) {
				t.Fatalf("%s: done at once, or %v", name, err)
			}
			if err := end(c, l); err != nil || !isClosed(l.Done()) || lost(l) != (name == "close") {
				t.Errorf("%s: %v, done %v, lost %v", name, err, isClosed(l.Done()), lost(l))
			}
			if _, err := other.LockState(t.Context(), name); (err == nil) != (name == "close") {
				t.Errorf("%s: the state of the lock: %v", name, err)
			}
		}
	})
}

// This test shows that a caller who gives up gets the error of its context, and nothing that suggests an outage.
func TestGivingUpIsNoOutage(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		for name, call := range map[string]func(context.Context, *client.Client) error{
			"lock":   func(ctx context.Context, c *client.Client) error { _, err := c.Lock(ctx, "m"); return err },
			"get":    func(ctx context.Context, c *client.Client) error { _, err := c.Get(ctx, "k"); return err },
			"watch":  func(ctx context.Context, c *client.Client) error { _, err := c.Watch(ctx, "k"); return err },
			"backup": func(ctx context.Context, c *client.Client) error { _, err := c.Backup(ctx, ""); return err },
			"export": func(ctx context.Context, c *client.Client) error {
				_, err := c.Export(ctx, io.Discard, client.ExportOptions{})
				return err
			},
		} {
			cluster := newCluster(t, 1)
			c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true, MaxAttempts: 1})
			if _, err := c.Lock(t.Context(), "m"); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			returned := make(chan struct{})
			cluster.Nodes[0].Intercept(func(http.ResponseWriter, *http.Request) bool {
				cancel()
				if name != "lock" {
					<-returned
				}
				return name != "lock"
			})
			err := call(ctx, c)
			close(returned)
			if !errors.Is(err, context.Canceled) || errors.Is(err, client.ErrUnavailable) || strings.Contains(err.Error(), "(503)") {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}
