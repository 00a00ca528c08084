package server_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster/requests/watch"
)

// slowStore returns a store whose linearizable gets and whose puts take 8 s, or until their contexts end.
func slowStore() *fakeStore {
	store := newFakeStore()
	store.before = func(ctx context.Context, op string) error {
		if op == "put" || strings.HasPrefix(op, "get ") && op != "get stale" {
			select {
			case <-time.After(8 * time.Second):
			case <-ctx.Done():
			}
		}
		return nil
	}
	return store
}

// Requests for a slowStore.
const (
	slowGet  = "/v1/kv/a"
	quickGet = "/v1/kv/a?consistency=stale"
)

// keepBusy sends a request on each of n new connections, and returns those without waiting for the responses.
func (p *program) keepBusy(all *sync.WaitGroup, n int, request string) (conns []net.Conn) {
	for range n {
		conn := p.dial()
		all.Go(func() { status(p.t, conn, request) })
		synctest.Wait()
		conns = append(conns, conn)
	}
	return conns
}

// stuckWatches are watches that do not begin, as for a partition without a leader.
type stuckWatches struct{ server.Watches }

func (stuckWatches) OpenWatch(ctx context.Context, _ watch.Request) (server.Watch, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestDisplacedWatchThatHasNotBegunFreesItsConnection(t *testing.T) {
	bubble(t, server.Config{MaxConns: 64}, slowStore(), func(t *testing.T, _ *server.Server, l *pipeListener) {
		jobs, shop := &program{t: t, l: l, name: "jobs"}, &program{t: t, l: l, name: "shop"}
		var all sync.WaitGroup
		defer all.Wait()
		jobs.keepBusy(&all, 48, jobs.request("/v1/watch?prefix=a"))
		jobs.keepBusy(&all, 16, jobs.request(slowGet)) // the last 7 are beyond its share, and replace watches
		began := time.Now()
		if got := status(t, shop.dial(), shop.request(quickGet)); got != http.StatusNotFound || time.Since(began) > 0 {
			t.Errorf("another client gets %d after %v", got, time.Since(began))
		}
	}, server.WithWatches(stuckWatches{}))
}

// The second client has got its share before the third one came. The first one has the most connections, and none of them is idle.
func TestSecondClientBeyondItsShareRenewsItsPool(t *testing.T) {
	bubble(t, server.Config{MaxConns: 512}, slowStore(), func(t *testing.T, s *server.Server, l *pipeListener) {
		first, second, third := &program{t: t, l: l, name: "first"}, &program{t: t, l: l, name: "second"}, &program{t: t, l: l, name: "third"}
		var all sync.WaitGroup
		defer all.Wait()
		first.keepBusy(&all, 280, first.request(slowGet))
		second.keepBusy(&all, 200, second.request(quickGet))
		third.keepBusy(&all, 28, third.request(slowGet))
		time.Sleep(3 * time.Second)
		began := time.Now()
		if got := status(t, second.dial(), second.request(quickGet)); got != http.StatusNotFound || time.Since(began) > time.Second {
			t.Errorf("a client with 200 idle connections gets %d after %v", got, time.Since(began))
		}
		if got := metric(t, s, "ringkv_http_displaced_connections_total"); got != "1" {
			t.Errorf("%s displaced connections, want 1", got)
		}
	})
}

// Both clients have 32 connections, and 4 are free. When the first one closes a connection, each may have a further one.
func TestClosedConnectionServesAllWhoMayHaveAPlace(t *testing.T) {
	bubble(t, server.Config{MaxConns: 68}, slowStore(), func(t *testing.T, _ *server.Server, l *pipeListener) {
		first, second := &program{t: t, l: l, name: "first"}, &program{t: t, l: l, name: "second"}
		var all sync.WaitGroup
		defer all.Wait()
		first.keepBusy(&all, 31, first.request(slowGet))
		last := first.keepBusy(&all, 1, first.request(quickGet))[0]
		second.keepBusy(&all, 33, second.request(slowGet)) // the last one waits
		time.AfterFunc(100*time.Millisecond, func() { _ = last.Close() })
		if got := status(t, first.dial(), first.request(quickGet)); got != http.StatusNotFound {
			t.Errorf("a client with 31 connections gets %d, although 4 are free", got)
		}
	})
}

// renewal returns the renewal of an ephemeral key.
func (p *program) renewal() string {
	return fmt.Sprintf("PUT /v1/kv/web?ttl=1m HTTP/1.1\r\nHost: x\r\nRingkv-Client: %s\r\n"+
		"Content-Type: text/plain; ringkv-holder=a\r\nContent-Length: 1\r\n\r\n1", p.name)
}

// The client has its share of 57 connections, and opens more than the 16 that may be without a place.
func TestRenewalWithoutAPlaceKeepsItsConnection(t *testing.T) {
	bubble(t, server.Config{MaxConns: 64}, slowStore(), func(t *testing.T, _ *server.Server, l *pipeListener) {
		jobs := &program{t: t, l: l, name: "jobs"}
		var all sync.WaitGroup
		defer all.Wait()
		jobs.keepBusy(&all, 57, jobs.request(slowGet))
		conn := jobs.dial()
		all.Go(func() {
			if got := status(t, conn, jobs.renewal()); got != http.StatusCreated {
				t.Errorf("the renewal gets %d", got)
			}
		})
		time.Sleep(time.Second)
		jobs.keepBusy(&all, 20, jobs.request(slowGet))
	})
}

// The client has its share of 57 connections. Commits are slow, and it has many ephemeral keys.
func TestRenewalsWithoutAPlaceAreBounded(t *testing.T) {
	store := slowStore()
	var puts atomic.Int32
	slow := store.before
	store.before = func(ctx context.Context, op string) error {
		if op == "put" {
			puts.Add(1)
			defer puts.Add(-1)
		}
		return slow(ctx, op)
	}
	bubble(t, server.Config{MaxConns: 64}, store, func(t *testing.T, _ *server.Server, l *pipeListener) {
		jobs := &program{t: t, l: l, name: "jobs"}
		var all sync.WaitGroup
		defer all.Wait()
		jobs.keepBusy(&all, 57, jobs.request(slowGet))
		began := time.Now()
		jobs.keepBusy(&all, 50, jobs.renewal())
		if got := puts.Load(); got > 16 {
			t.Errorf("%d renewals run, and only 16 connections may be without a place", got)
		}
		if got := status(t, jobs.dial(), jobs.request("/healthz")); got != http.StatusOK || time.Since(began) > 6*time.Second {
			t.Errorf("/healthz gets %d, %v after the first renewal", got, time.Since(began))
		}
	})
}
