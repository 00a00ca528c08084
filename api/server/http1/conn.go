package http1

import (
	"context"
	"io"
	"net"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// bufferSize is the maximum size of a simple request in bytes.
const bufferSize = 8 << 10

// conn is a connection that this package serves, on its own goroutine.
type conn struct {
	server   *Server
	listener *listener
	sock     socket
	state    atomic.Uint64

	seen  uint64    // state at the last scan that found it changed; server.mu guards seen, since and next
	since time.Time // time of that scan
	next  time.Time // when the scan must handle the connection again

	mu               sync.Mutex // guards the fields below, and changes to and from the phase slow
	writeDeadline    time.Time  // as set by the handler
	writeDeadlineFor uint64     // number of the request for which it was set

	complete atomic.Bool // the current request was read completely
	ahead    *readAhead  // mu guards it; nil unless the client sends something during a slow request
	early    []byte      // the beginning of the next request

	cancel         atomic.Pointer[context.CancelFunc] // cancels the context of all requests
	handedOver     bool                               // net/http serves the connection now
	takenBackAfter int                                // number of simple requests with which it returned from net/http; 0 if it is new
	template       *http.Request                      // the fields that all requests have in common
	noFarewell     bool                               // skipsFarewell of the last request
	headers        headerCache
	response       responseWriter
	buf            [bufferSize]byte
	content        body // uses buf
}

func (s *Server) newConn(l *listener, sock socket) *conn {
	c := &conn{server: s, listener: l, sock: sock, since: time.Now()}
	c.response.conn, c.response.header = c, make(http.Header)
	return c
}

// add adds a connection to those that are scanned. It returns false if the server is stopping.
func (s *Server) add(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping.Load() {
		return false
	}
	s.conns[c] = struct{}{}
	if busy := c.state.Load()&phaseMask != waiting; !s.scanning || busy && s.slowScan.Load() {
		s.scanning = true
		s.slowScan.Store(!busy)
		s.setTimer()
	}
	return true
}

// begin starts to serve a new connection.
func (s *Server) begin(l *listener, sock socket) {
	c := s.newConn(l, sock)
	if !s.add(c) {
		sock.Close()
		return
	}
	s.connState(sock, http.StateNew)
	go c.serve()
}

// serve serves a new connection.
func (c *conn) serve() {
	defer c.close(c.open())
	if !c.handshake() {
		return
	}
	if client := c.sock.RemoteAddr(); client != nil {
		c.template.RemoteAddr = client.String()
	}
	c.serveRequests(1)
}

// open creates the context of all requests, and returns the function that cancels it.
func (c *conn) open() context.CancelFunc {
	ctx := context.WithValue(c.listener.ctx, http.LocalAddrContextKey, c.sock.LocalAddr())
	ctx, cancel := context.WithCancel(ctx)
	c.cancel.Store(&cancel)
	c.template = (&http.Request{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}).WithContext(ctx)
	return cancel
}

// minRequestBytes is how much of a request must have arrived before it starts, as in net/http. The first request needs one byte.
const minRequestBytes = 4

// serveRequests handles requests until the connection ends or is handed over. The first one starts with least bytes.
func (c *conn) serveRequests(least int) {
	// Each request takes two read calls, because the first one usually finds no data. Waiting until the socket is readable does not
	// save a call: RawConn forgets that the socket is readable when it starts to wait.
	for ; ; least = minRequestBytes {
		n := copy(c.buf[:], c.early)
		c.early = nil
		more, err := io.ReadAtLeast(c.sock, c.buf[n:], least-n)
		if err != nil || !c.startRequest() {
			if c.dismissed() {
				c.server.sendFarewell(c.sock, c.noFarewell)
			}
			return
		}
		r, n := c.request(c.dropNewlines(n + more))
		if r == nil {
			c.handOver(c.buffered(c.buf[:n]))
			return
		}
		if !c.respond(r) {
			return
		}
	}
}

// respond answers a request that was read completely. It reports whether the connection can be used again.
func (c *conn) respond(r *http.Request) bool {
	c.complete.Store(true)
	c.noFarewell = skipsFarewell(r.Header)
	c.response.begin(r.Method)
	c.server.http.Handler.ServeHTTP(&c.response, r)
	if !c.response.finish() {
		return false
	}
	if !c.endRequest() {
		c.server.sendFarewell(c.sock, c.noFarewell) // the response began before the drain, so it has not said that the connection ends
		return false
	}
	return true
}

// dropNewlines removes up to four bytes of line ends before a request, and returns the remaining length. Old clients
// send them after the body of a POST. net/http accepts them only there, and after a hand-over it would not know that
// there was a POST.
func (c *conn) dropNewlines(n int) int {
	if c.response.method != http.MethodPost {
		return n
	}
	ends := 0
	for ends < min(n, 4) && (c.buf[ends] == '\r' || c.buf[ends] == '\n') {
		ends++
	}
	if ends == 0 {
		return n
	}
	return copy(c.buf[:], c.buf[ends:n])
}

// close closes the connection, unless it was handed over. It recovers a panic of the handler, like net/http.
func (c *conn) close(cancel context.CancelFunc) {
	if reason := recover(); reason != nil && reason != http.ErrAbortHandler { //nolint:errorlint // as net/http does
		stack := make([]byte, 64<<10)
		c.server.logf("http: panic serving %v: %v\n%s", c.template.RemoteAddr, reason, stack[:runtime.Stack(stack, false)])
	}
	cancel()
	if c.handedOver {
		return
	}
	c.complete.Store(false)
	c.sock.Close()
	c.endReadAhead()
	c.remove()
	c.server.connState(c.sock, http.StateClosed)
}

// remove removes the connection from the server.
func (c *conn) remove() {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	delete(c.server.conns, c)
}

// handOver passes the connection to net/http, as conn.
func (c *conn) handOver(conn net.Conn) {
	c.handedOver = true
	c.setPhase(ended)
	c.server.idle.handOver(conn) // before remove, because drain waits for both
	passed := c.listener.pass(conn, nil)
	c.remove()
	if !passed {
		c.server.idle.record(conn, http.StateClosed)
		c.server.connState(c.sock, http.StateClosed)
	}
}
