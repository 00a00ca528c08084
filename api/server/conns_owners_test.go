package server_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster/requests/watch"
)

// idleWatches are watches without events.
type idleWatches struct{ server.Watches }

func (idleWatches) OpenWatch(context.Context, watch.Request) (server.Watch, error) {
	return idleWatch{}, nil
}

type idleWatch struct{}

func (idleWatch) Fill(context.Context, watch.Copy) error { return nil }
func (idleWatch) Cursor() string                         { return "c" }
func (idleWatch) Close()                                 {}

func (idleWatch) Next(ctx context.Context, wait time.Duration) (*watch.Event, error) {
	select {
	case <-ctx.Done():
	case <-time.After(wait):
	}
	return nil, ctx.Err()
}

// program is a client with a name.
type program struct {
	t       *testing.T
	l       *pipeListener
	name    string
	watches atomic.Int32 // that are open
}

func (p *program) request(path string) string {
	return fmt.Sprintf("GET %s HTTP/1.1\r\nHost: x\r\nRingkv-Client: %s\r\n\r\n", path, p.name)
}

func (p *program) dial() net.Conn {
	conn := p.l.dial()
	p.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// watch opens a watch, and returns its status.
func (p *program) watch() int {
	conn := p.dial()
	_, _ = io.WriteString(conn, p.request("/v1/watch?prefix=a"))
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		p.t.Fatal(err)
	}
	p.watches.Add(1)
	go func() {
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		_ = conn.Close()
		p.watches.Add(-1)
	}()
	synctest.Wait()
	return resp.StatusCode
}

func TestWatchesLeaveConnectionsToOthers(t *testing.T) {
	bubble(t, server.Config{MaxConns: 16}, newFakeStore(), func(t *testing.T, _ *server.Server, l *pipeListener) {
		followers, shop := &program{t: t, l: l, name: "followers"}, &program{t: t, l: l, name: "shop"}
		for i := range 20 {
			if got := followers.watch(); i < 12 && got != http.StatusOK || i >= 12 && got != http.StatusTooManyRequests {
				t.Fatalf("watch %d: status %d", i+1, got)
			}
		}
		// The first four connections have the quarter that is left. Each further one takes that of a watch, although its own are idle.
		var idle []net.Conn
		for i := range 6 {
			idle = append(idle, shop.dial())
			if got := status(t, idle[i], shop.request("/v1/kv/a")); got != http.StatusNotFound {
				t.Fatalf("connection %d: status %d", i+1, got)
			}
			time.Sleep(3 * time.Second)
		}
		for i, conn := range idle {
			if got := status(t, conn, shop.request("/v1/kv/a")); got != http.StatusNotFound {
				t.Errorf("connection %d was closed", i+1)
			}
		}
		if got := followers.watches.Load(); got != 10 {
			t.Errorf("%d watches are left, want 10", got)
		}
	}, server.WithWatches(idleWatches{}))
}

func TestClientsShareTheConnectionsForWatches(t *testing.T) {
	bubble(t, server.Config{MaxConns: 16}, newFakeStore(), func(t *testing.T, _ *server.Server, l *pipeListener) {
		first, second := &program{t: t, l: l, name: "first"}, &program{t: t, l: l, name: "second"}
		for _, p := range []*program{first, second, first} {
			for range 20 {
				p.watch()
			}
		}
		if a, b := first.watches.Load(), second.watches.Load(); a != 6 || b != 6 {
			t.Errorf("the clients have %d and %d watches, want 6 each", a, b)
		}
	}, server.WithWatches(idleWatches{}))
}
