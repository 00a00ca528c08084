package server_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// pipeListener is a net.Listener with connections in memory. Unlike those of package testnet, they have no latency and no buffer.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (l *pipeListener) dial() net.Conn {
	client, server := net.Pipe()
	l.conns <- server
	return client
}

// bubble runs fn in virtual time, with a Server that runs on pipes.
func bubble(t *testing.T, cfg server.Config, store server.Store, fn func(t *testing.T, s *server.Server, l *pipeListener), options ...server.Option) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newServer(t, cfg, store, options...)
		l := newPipeListener()
		served := make(chan error, 1)
		go func() { served <- s.Serve(l) }()
		fn(t, s, l)
		if err := s.Shutdown(t.Context()); err != nil {
			t.Errorf("Shutdown: %v", err)
		}
		if err := <-served; err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
}

// readUntilClosed returns all data until the server closes the connection, and how long that took.
func readUntilClosed(t *testing.T, conn net.Conn) (string, time.Duration) {
	t.Helper()
	started := time.Now()
	all, err := io.ReadAll(conn)
	if err != nil {
		t.Errorf("read until closed: %v", err)
	}
	return string(all), time.Since(started)
}

func TestSlowClientsAreCutOff(t *testing.T) {
	cases := []struct {
		name, text string
		after      time.Duration
		answer     string // how it starts
	}{
		{"says nothing", "", 5 * time.Second, ""},
		{"half a request line", "GET /v1/k", 5 * time.Second, "HTTP/1.1 400 "},
		{"half a header", "GET /v1/kv/a HTTP/1.1\r\nHost: x\r\nX", 5 * time.Second, "HTTP/1.1 400 "},
		{"half a body", "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nhalf", 30 * time.Second, "HTTP/1.1 408 "},
		{"half a chunk", "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\nA\r\nhalf", 30 * time.Second, "HTTP/1.1 408 "},
		{"idle after an answer", "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n", server.DefaultIdleTimeout, "HTTP/1.1 200 "},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			store := newFakeStore()
			bubble(t, server.Config{}, store, func(t *testing.T, _ *server.Server, l *pipeListener) {
				conn := l.dial()
				defer conn.Close()
				if _, err := io.WriteString(conn, c.text); err != nil {
					t.Fatal(err)
				}
				answer, took := readUntilClosed(t, conn)
				if !strings.HasPrefix(answer, c.answer) || (c.answer == "") != (answer == "") {
					t.Errorf("answer %q", answer)
				}
				if took < c.after || took > c.after+2*time.Second {
					t.Errorf("cut off after %s, want %s", took, c.after)
				}
				if len(store.keys()) != 0 {
					t.Error("half a write was stored")
				}
			})
		})
	}
}

func TestReaderThatStallsIsCutOff(t *testing.T) {
	store := newFakeStore()
	store.items["a"] = itemOf("a", make([]byte, 1<<20), 1)
	bubble(t, server.Config{}, store, func(t *testing.T, _ *server.Server, l *pipeListener) {
		conn := l.dial()
		defer conn.Close()
		if _, err := io.WriteString(conn, "GET /v1/kv/a HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(61 * time.Second) // on synctest's clock: the write timeout passes
		if _, err := io.ReadAll(conn); err != nil {
			t.Fatal(err)
		}
	})
}

func TestStreamOutlivesTheWriteTimeout(t *testing.T) {
	store := newFakeStore()
	store.pageSize = 1
	for _, key := range []string{"a", "b", "c", "d"} {
		store.items[key] = itemOf(key, []byte{}, 1)
	}
	store.before = func(ctx context.Context, _ string) error {
		select {
		case <-time.After(9 * time.Second):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	bubble(t, server.Config{WriteTimeout: 11 * time.Second}, store, func(t *testing.T, _ *server.Server, l *pipeListener) {
		conn := l.dial()
		defer conn.Close()
		_, body := exchange(t, conn, bufio.NewReader(conn), "GET", "GET /v1/kv HTTP/1.1\r\nHost: x\r\nAccept: application/x-ndjson\r\n\r\n")
		if !strings.HasSuffix(body, "{\"end\":true,\"count\":4}\n") {
			t.Errorf("stream was cut: %q", body)
		}
	})
}

func TestStreamErrorCutsTheConnection(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		store := newFakeStore()
		store.pageSize = 1
		for _, key := range []string{"a", "b", "c"} {
			store.items[key] = itemOf(key, []byte{}, 1)
		}
		calls := 0
		store.before = func(context.Context, string) error {
			if calls++; calls == 3 {
				return api.ErrUnavailable
			}
			return nil
		}
		s := newServer(t, server.Config{}, store)
		conn := dial(t, listen(t, s))
		if _, err := io.WriteString(conn, "GET /v1/kv HTTP/1.1\r\nHost: x\r\nAccept: application/x-ndjson\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("the client cannot see that the stream was cut: %v", err)
		}
		if strings.Count(string(body), "\n") != 2 || strings.Contains(string(body), "end") {
			t.Errorf("got %q", body)
		}
		if got := metric(t, s, "ringkv_http_panics_total"); got != "0" {
			t.Errorf("the cut counts as %s panics", got)
		}
	})
}

func TestShutdownLetsRequestsFinish(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		entered, release := make(chan struct{}), make(chan struct{})
		store := newFakeStore()
		store.before = func(context.Context, string) error {
			close(entered)
			<-release
			return nil
		}
		s := newServer(t, server.Config{}, store)
		l := newPipeListener()
		served := make(chan error, 1)
		go func() { served <- s.Serve(l) }()
		idle, busy := l.dial(), l.dial()
		defer idle.Close()
		defer busy.Close()
		if _, err := io.WriteString(busy, "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx"); err != nil {
			t.Fatal(err)
		}
		<-entered
		stopped := make(chan error, 1)
		go func() { stopped <- s.Shutdown(context.Background()) }()
		if err := <-served; err != nil {
			t.Errorf("Serve: %v", err)
		}
		synctest.Wait()
		select {
		case <-stopped:
			t.Error("Shutdown returned while a request was running")
		default:
		}
		close(release)
		answer, _ := readUntilClosed(t, busy)
		if !strings.HasPrefix(answer, "HTTP/1.1 201 ") {
			t.Errorf("answer %q", answer)
		}
		if err := <-stopped; err != nil {
			t.Errorf("Shutdown: %v", err)
		}
	})
}

// The last node of a cluster that stops has no majority. Nobody should wait for requests that wait for one.
func TestShutdownInAnOutageAnswersRequests(t *testing.T) {
	for name, outage := range map[string]string{"in an outage": "64 of 64 partitions are unavailable.", "otherwise": ""} {
		t.Run(name, func(t *testing.T) {
			store := newFakeStore()
			store.before = func(ctx context.Context, _ string) error {
				<-ctx.Done()
				return ctx.Err()
			}
			bubble(t, server.Config{RequestTimeout: 9 * time.Second}, store, func(t *testing.T, s *server.Server, l *pipeListener) {
				conn := l.dial()
				defer conn.Close()
				if _, err := io.WriteString(conn, "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx"); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				go func() { _ = s.Shutdown(t.Context()) }()
				answer, took := readUntilClosed(t, conn)
				if early := took < 2*time.Second; !strings.HasPrefix(answer, "HTTP/1.1 504 ") || early != (outage != "") { // on synctest's clock
					t.Errorf("after %v: %q", took, answer)
				}
			}, server.WithMonitor(&fakeMonitor{outage: outage}))
		})
	}
}

func TestShutdownEndsWaitsForLocks(t *testing.T) {
	store := newFakeStore()
	bubble(t, server.Config{}, store, func(t *testing.T, s *server.Server, l *pipeListener) {
		if _, err := store.AcquireLock(t.Context(), []byte("a"), api.LockRequest{Owner: "other"}, nil); err != nil {
			t.Fatal(err)
		}
		conn := l.dial()
		defer conn.Close()
		body := `{"owner":"me","wait":"10m"}`
		if _, err := fmt.Fprintf(conn, "POST /v1/locks/a HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", len(body), body); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		go func() { _ = s.Shutdown(t.Context()) }()
		// The connection may stay open after the answer, for as long as the server drains.
		began, status := time.Now(), make([]byte, len("HTTP/1.1 50"))
		if _, err := io.ReadFull(conn, status); err != nil || time.Since(began) > 0 || string(status) != "HTTP/1.1 50" { // on synctest's clock
			t.Errorf("after %v: %q, %v", time.Since(began), status, err)
		}
		if rest, took := readUntilClosed(t, conn); took > time.Second {
			t.Errorf("closed after %v: %q", took, rest)
		}
	})
}

func TestShutdownOutOfPatienceCancelsRequests(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		entered := make(chan struct{})
		store := newFakeStore()
		var cause error
		store.before = func(ctx context.Context, _ string) error {
			close(entered)
			<-ctx.Done()
			cause = ctx.Err()
			return cause
		}
		s := newServer(t, server.Config{RequestTimeout: time.Hour, WriteTimeout: 2 * time.Hour}, store)
		l := testnet.Listen(t)
		served := make(chan error, 1)
		go func() { served <- serve(s, l) }()
		conn := dial(t, l.Addr().String())
		if _, err := io.WriteString(conn, "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx"); err != nil {
			t.Fatal(err)
		}
		<-entered
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(errors.New("out of patience"))
		if err := s.Shutdown(ctx); err == nil || err.Error() != "out of patience" {
			t.Errorf("Shutdown: %v", err)
		}
		if err := <-served; err != nil {
			t.Errorf("Serve: %v", err)
		}
		if got := metric(t, s, "ringkv_http_connections"); got != "0" {
			t.Errorf("Shutdown returned with %s connections left", got)
		}
		if !errors.Is(cause, context.Canceled) {
			t.Errorf("the store saw %v", cause)
		}
		if err := s.Shutdown(t.Context()); err != nil {
			t.Errorf("second Shutdown: %v", err)
		}
	})
}

// TestManyIdleConnections shows that the server responds while 2,000 connections are idle, and stops in time. TestMain checks
// that no goroutine is left.
func TestManyIdleConnections(t *testing.T) {
	const count = 2000
	bubble(t, server.Config{}, newFakeStore(), func(t *testing.T, s *server.Server, l *pipeListener) {
		conns := make([]net.Conn, count)
		for i := range conns {
			conns[i] = l.dial()
			if i%3 > 0 { // the others stay strangers
				use(t, conns[i])
			}
		}
		get(t, conns[0])
		get(t, conns[count-1])
		if got := metric(t, s, "ringkv_http_connections"); got != "2000" {
			t.Errorf("%s connections are counted", got)
		}
		if err := s.Shutdown(t.Context()); err != nil {
			t.Errorf("Shutdown: %v", err)
		}
		if got := metric(t, s, "ringkv_http_connections"); got != "0" {
			t.Errorf("Shutdown returned with %s connections left", got)
		}
		for i, conn := range conns {
			if _, err := conn.Read(make([]byte, 1)); err != io.EOF {
				t.Errorf("connection %d after Shutdown: %v", i, err)
			}
			conn.Close()
		}
	})
}

// get requests the health of the node.
func get(t *testing.T, conn net.Conn) {
	t.Helper()
	resp, _ := exchange(t, conn, bufio.NewReader(conn), "GET", "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n")
	if resp.StatusCode != http.StatusOK {
		t.Errorf("status %d", resp.StatusCode)
	}
}

// use sends a request that takes a place among the clients.
func use(t *testing.T, conn net.Conn) {
	t.Helper()
	if got := status(t, conn, accepted); got != http.StatusNotFound {
		t.Errorf("status %d", got)
	}
}

// This test shows that a new connection replaces the one that has been idle for the longest time.
func TestIdleConnectionsGiveWay(t *testing.T) {
	bubble(t, server.Config{MaxConns: 2}, newFakeStore(), func(t *testing.T, _ *server.Server, l *pipeListener) {
		first, second := l.dial(), l.dial()
		use(t, first)
		time.Sleep(time.Second)
		use(t, second)
		third := l.dial()
		defer third.Close()
		use(t, third)
		if _, err := first.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the connection that was idle for longest: %v", err)
		}
		use(t, second)
		second.Close()
	})
}

// This test shows that Shutdown does not wait for a free connection.
func TestShutdownWithTooManyConnections(t *testing.T) {
	bubble(t, server.Config{MaxConns: 1}, newFakeStore(), func(t *testing.T, _ *server.Server, l *pipeListener) {
		use(t, l.dial())
	})
}
