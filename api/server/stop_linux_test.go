package server_test

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// hookedListener is a listener of the kernel at which a test decides the order of events.
type hookedListener struct {
	*net.TCPListener
	beforeAccept, beforeClose func()
	accepting                 func() // tells serve
}

func newHookedListener(t *testing.T) *hookedListener {
	t.Helper()
	l := testnet.Listen(t)
	return &hookedListener{TCPListener: l.(*net.TCPListener), beforeAccept: func() {}, beforeClose: func() {}}
}

func (l *hookedListener) Accept() (net.Conn, error) {
	l.accepting()
	l.beforeAccept()
	return l.TCPListener.Accept()
}

func (l *hookedListener) Close() error {
	l.beforeClose()
	return l.TCPListener.Close()
}

// serve starts a server, and returns the function that shuts it down.
func (l *hookedListener) serve(t *testing.T, cfg server.Config) (stop func()) {
	t.Helper()
	cfg.ReadHeaderTimeout = time.Minute
	s, served, accepting := newServer(t, cfg, newFakeStore()), make(chan error, 1), make(chan struct{})
	l.accepting = sync.OnceFunc(func() { close(accepting) })
	go func() { served <- s.Serve(l) }()
	<-accepting
	return func() {
		if err := errors.Join(s.Shutdown(t.Context()), <-served); err != nil {
			t.Error(err)
		}
	}
}

func (l *hookedListener) dial(t *testing.T) net.Conn {
	t.Helper()
	return dial(t, l.Addr().String())
}

func sendPut(conn net.Conn, key string) {
	_, _ = io.WriteString(conn, "PUT /v1/kv/"+key+" HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n") // the server may have closed it
}

func wantStatusOn(t *testing.T, conn net.Conn, oneOf ...int) {
	t.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Errorf("no response: %v", err)
		return
	}
	defer resp.Body.Close()
	if !slices.Contains(oneOf, resp.StatusCode) {
		t.Errorf("status %d, want one of %v", resp.StatusCode, oneOf)
	}
}

func TestShutdownAnswersQueuedConnections(t *testing.T) {
	testnet.Real(t)
	l := newHookedListener(t)
	l.beforeAccept = func() { time.Sleep(50 * time.Millisecond) } // as without a CPU
	conn := l.dial(t)
	sendPut(conn, "a")
	l.serve(t, server.Config{})()
	wantStatusOn(t, conn, http.StatusCreated, http.StatusRequestTimeout)
}

// The kernel would reset a connection that it completes between the last Accept and Close.
func TestShutdownRefusesClientsBeforeItClosesTheListener(t *testing.T) {
	testnet.Real(t)
	l := newHookedListener(t)
	l.beforeClose = func() {
		conn, err := testnet.Dialer(t)(t.Context(), "tcp", l.Addr().String())
		if err == nil {
			conn.Close()
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial: %v, want a refusal", err)
		}
	}
	l.serve(t, server.Config{})()
}

func TestShutdownAnswersDuringTheTransition(t *testing.T) {
	testnet.Real(t)
	l := newHookedListener(t)
	stop := l.serve(t, server.Config{TLS: &tls.Config{}, AcceptPlain: true, Authenticate: func(string) bool { return false }})
	unused, idle := l.dial(t), l.dial(t)
	sendPut(idle, "a")
	wantStatusOn(t, idle, http.StatusCreated)
	var stopping sync.WaitGroup
	defer stopping.Wait()
	stopping.Go(stop)
	wantStatusOn(t, idle, http.StatusRequestTimeout)
	sendPut(unused, "b")
	wantStatusOn(t, unused, http.StatusCreated, http.StatusRequestTimeout)
}
