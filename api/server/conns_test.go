package server_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const accepted = "GET /v1/kv/a HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer right\r\n\r\n"

// status sends a request and returns the status of the answer, 0 if the connection was closed.
func status(t *testing.T, conn net.Conn, request string) int {
	t.Helper()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := io.WriteString(conn, request); err != nil {
		return 0
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		t.Error(err)
	}
	return resp.StatusCode
}

// TestStrangersLeaveRoom shows that any number of connections without a valid token, silent or not, with or without TLS, keep neither
// clients nor monitoring out.
func TestStrangersLeaveRoom(t *testing.T) {
	tier.Long(t)
	for name, tlsConfig := range map[string]*tls.Config{"plain": nil, "TLS": serverTLS()} {
		testnet.Run(t, name, func(t *testing.T) {
			store := newFakeStore()
			store.items["a"] = itemOf("a", []byte{}, 1)
			s := newServer(t, server.Config{MaxConns: 16, TLS: tlsConfig, Authenticate: func(c string) bool { return c == "right" }}, store)
			addr := listen(t, s)
			connect := func() net.Conn {
				conn := dial(t, addr)
				if tlsConfig != nil {
					conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
				}
				return conn
			}
			early := connect()
			if got := status(t, early, accepted); got != http.StatusOK {
				t.Fatalf("status %d", got)
			}
			for i := range 24 {
				switch i % 3 {
				case 0:
					dial(t, addr)
				case 1:
					_, _ = io.WriteString(dial(t, addr), "\x16\x03\x01") // the beginning of a TLS handshake, or of nothing
				case 2:
					conn := connect()
					_ = status(t, conn, "GET /v1/kv/a HTTP/1.1\r\nHost: x\r\n\r\n")
				}
			}
			if got := status(t, connect(), "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n"); got != http.StatusOK {
				t.Errorf("/healthz: status %d", got)
			}
			if got := status(t, connect(), accepted); got != http.StatusOK {
				t.Errorf("a new client: status %d", got)
			}
			if got := status(t, early, accepted); got != http.StatusOK {
				t.Errorf("an older client: status %d", got)
			}
		})
	}
}

// TestManyClientsConnectAtOnce shows that thousands of new connections stay open until their first requests arrive.
func TestManyClientsConnectAtOnce(t *testing.T) {
	store := newFakeStore()
	store.items["a"] = itemOf("a", []byte{}, 1)
	bubble(t, server.Config{MaxConns: 10_000}, store, func(t *testing.T, _ *server.Server, l *pipeListener) {
		conns := make([]net.Conn, 2000)
		for i := range conns {
			conns[i] = l.dial()
		}
		time.Sleep(time.Second) // on synctest's clock
		failed := 0
		for _, conn := range conns {
			if status(t, conn, accepted) != http.StatusOK {
				failed++
			}
			conn.Close()
		}
		if failed > 0 {
			t.Errorf("%d of %d clients got no answer", failed, len(conns))
		}
	})
}

// serverTLS returns the configuration of a node with a new secret.
func serverTLS() *tls.Config {
	return secret.NewKeys([]secret.Secret{secret.New()}, nil, time.Now).HTTPS()
}

// TestMonitoringWhileAllClientsAreBusy shows that a node without a free connection still tells its state.
func TestMonitoringWhileAllClientsAreBusy(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		release, entered := make(chan struct{}), make(chan struct{}, 2)
		store := newFakeStore()
		store.before = func(_ context.Context, op string) error {
			if strings.HasPrefix(op, "get ") {
				entered <- struct{}{}
				<-release
			}
			return nil
		}
		s := newServer(t, server.Config{MaxConns: 2}, store)
		addr := listen(t, s)
		var busy sync.WaitGroup
		for range 2 {
			conn := dial(t, addr)
			busy.Go(func() { status(t, conn, accepted) })
			<-entered
		}
		for _, path := range []string{api.PathHealth, api.PathReady, api.PathMetrics} {
			for range 5 { // more often than there is room for strangers
				if got := status(t, dial(t, addr), fmt.Sprintf("GET %s HTTP/1.1\r\nHost: x\r\n\r\n", path)); got != http.StatusOK {
					t.Errorf("%s: status %d", path, got)
				}
			}
		}
		close(release)
		busy.Wait()
	})
}

// TestNoFreePlace shows that a request beyond MaxConns waits for a place, and is refused if none becomes free.
func TestNoFreePlace(t *testing.T) {
	store := newFakeStore()
	bubble(t, server.Config{MaxConns: 2}, store, func(t *testing.T, _ *server.Server, l *pipeListener) {
		release := make(chan struct{})
		store.before = func(context.Context, string) error {
			<-release
			return nil
		}
		var clients sync.WaitGroup
		ask := func(want int, after time.Duration) {
			conn := l.dial()
			clients.Go(func() {
				defer conn.Close()
				started := time.Now()
				if got := status(t, conn, accepted); got != want || time.Since(started) != after {
					t.Errorf("status %d after %v, want %d after %v", got, time.Since(started), want, after)
				}
			})
			synctest.Wait()
		}
		ask(http.StatusNotFound, 5*time.Second)
		ask(http.StatusNotFound, 5*time.Second)
		ask(http.StatusServiceUnavailable, 3*time.Second)
		time.Sleep(4 * time.Second)
		ask(http.StatusNotFound, time.Second)
		time.Sleep(time.Second)
		close(release)
		clients.Wait()
	})
}

// TestIdleClientGivesWay shows that a request gets the place of an idle client, also if strangers have been idle for longer.
func TestIdleClientGivesWay(t *testing.T) {
	bubble(t, server.Config{MaxConns: 64}, newFakeStore(), func(t *testing.T, s *server.Server, l *pipeListener) {
		ask := func(request string, want int) {
			conn := l.dial()
			t.Cleanup(func() { _ = conn.Close() })
			if got := status(t, conn, request); got != want {
				t.Errorf("status %d, want %d", got, want)
			}
		}
		for range 14 {
			ask("GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n", http.StatusOK)
		}
		time.Sleep(time.Second)
		for range 57 { // the share of a lone client
			ask(accepted, http.StatusNotFound)
		}
		time.Sleep(2 * time.Second)
		started := time.Now()
		ask(accepted, http.StatusNotFound)
		if waited := time.Since(started); waited > time.Second {
			t.Errorf("waited for %v", waited)
		}
		if got := metric(t, s, "ringkv_http_displaced_connections_total"); got != "1" {
			t.Errorf("%s displaced connections, want 1", got)
		}
	})
}

// TestLimitsForStrangers shows that every state of a connection without a token has a limit of time or size.
func TestLimitsForStrangers(t *testing.T) {
	cfg := server.Config{
		TLS: serverTLS(), Authenticate: func(string) bool { return false },
		ReadHeaderTimeout: 200 * time.Millisecond, IdleTimeout: 200 * time.Millisecond,
	}
	plain := func(conn net.Conn) net.Conn { return conn }
	secured := func(conn net.Conn) net.Conn { return tls.Client(conn, &tls.Config{InsecureSkipVerify: true}) }
	const refused = "GET /v1/kv/a HTTP/1.1\r\nHost: x\r\n"
	for name, c := range map[string]struct {
		over func(net.Conn) net.Conn
		text string
		want string // beginning of the answer
	}{
		"no handshake":                 {plain, "", ""},
		"half a handshake":             {plain, "\x16\x03\x01\x00\xf0\x01", ""},
		"half a header":                {secured, refused, ""},
		"a header that is too large":   {secured, refused + "X: " + strings.Repeat("x", 40<<10) + "\r\n\r\n", "HTTP/1.1 431 "},
		"idle after a refused request": {secured, refused + "\r\n", "HTTP/1.1 401 "},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, cfg, newFakeStore(), func(t *testing.T, _ *server.Server, l *pipeListener) {
				conn := c.over(l.dial())
				defer conn.Close()
				_ = conn.SetDeadline(time.Now().Add(time.Minute))
				go io.WriteString(conn, c.text) // the server may refuse it before it has read all
				all, err := io.ReadAll(conn)
				if errors.Is(err, os.ErrDeadlineExceeded) || !strings.HasPrefix(string(all), c.want) {
					t.Errorf("%q, %v", all, err)
				}
			})
		})
	}
}

// TestDeletedSecretEndsConnections shows that package secret recognises the server's connections.
func TestDeletedSecretEndsConnections(t *testing.T) {
	testnet.Real(t)
	keys := secret.NewKeys([]secret.Secret{secret.New()}, nil, time.Now)
	s := newServer(t, server.Config{
		TLS: keys.HTTPS(), Authenticate: func(c string) bool { return c == "right" }, ShouldEnd: keys.ShouldEnd, ReadHeaderTimeout: time.Minute,
	}, newFakeStore())
	socket := dial(t, listen(t, s))
	conn := tls.Client(socket, &tls.Config{InsecureSkipVerify: true})
	if got := status(t, conn, accepted); got != http.StatusNotFound {
		t.Fatalf("status %d", got)
	}
	keys.Set([]secret.Secret{secret.New()})
	if !keys.ShouldEnd(socket.LocalAddr().String()) {
		t.Error("the connection would stay open")
	}
}

func TestConnectionTakesOnePlaceForAllItsRequests(t *testing.T) {
	bubble(t, server.Config{MaxConns: 16}, newFakeStore(), func(t *testing.T, _ *server.Server, l *pipeListener) {
		conn := l.dial()
		defer conn.Close()
		began := time.Now()
		for i := range 32 {
			if got := status(t, conn, accepted); got != http.StatusNotFound || time.Since(began) > 0 { // on synctest's clock
				t.Fatalf("request %d: status %d after %v", i, got, time.Since(began))
			}
		}
	})
}
