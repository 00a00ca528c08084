package http1

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// listener is the listener that net/http uses. It returns the connections that this package does not serve, or does
// not serve any more, and permanent errors of the original listener.
type listener struct {
	net.Listener
	server    *Server
	ctx       context.Context //nolint:containedctx // base context of all connections
	out       chan accepted
	accepting sync.WaitGroup
	stopped   atomic.Bool // drain is closing the original listener
	closeOnce func() error
	once      sync.Once
	closed    chan struct{}
}

type accepted struct {
	conn net.Conn
	err  error
}

func (s *Server) listen(l net.Listener) *listener {
	ctx := context.Background()
	if s.http.BaseContext != nil {
		ctx = s.http.BaseContext(l)
	}
	ctx = context.WithValue(ctx, http.ServerContextKey, s.http)
	own := &listener{
		Listener: l, server: s, ctx: ctx, closeOnce: sync.OnceValue(l.Close),
		out: make(chan accepted), closed: make(chan struct{}),
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listeners = append(s.listeners, own)
	own.accepting.Go(own.acceptAll)
	return own
}

// The pauses after temporary errors of the original listener, as in net/http.
const (
	shortestPause = 5 * time.Millisecond
	longestPause  = time.Second
)

// acceptAll accepts connections until the listener is closed, and distributes them. After temporary errors, such as
// too many open files, it waits itself: net/http would not accept connections that are handed over while it waits.
func (l *listener) acceptAll() {
	pause := shortestPause
	for {
		conn, err := l.Listener.Accept()
		if err != nil && l.stopped.Load() {
			return
		}
		if passing, ok := err.(net.Error); ok && passing.Temporary() { //nolint:errorlint,staticcheck // as net/http does
			l.server.logf("http: Accept error: %v; retrying in %v", err, pause)
			if !l.pause(pause) {
				return
			}
			pause = min(2*pause, longestPause)
			continue
		}
		pause = shortestPause
		if sock := socketOf(conn); sock != nil {
			l.server.begin(l, sock)
		} else if sock := opaqueSocketOf(conn); sock != nil {
			l.passForGood(sock)
		} else if !l.pass(conn, err) {
			return
		}
	}
}

// passForGood passes a new connection to net/http like one that is handed over. So the drain waits for it, and it gets the farewell.
func (l *listener) passForGood(sock socket) {
	conn := &bufferedConn{socket: sock, listener: l, opaque: true}
	conn.outer = conn
	l.server.connState(conn, http.StateNew)
	l.server.idle.handOver(conn)
	if !l.pass(conn, nil) {
		l.server.reportState(conn, http.StateClosed)
	}
}

// pause waits for d. It returns false if the listener is closed meanwhile.
func (l *listener) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-l.closed:
		return false
	}
}

// pass passes a connection or an error to net/http. If the listener is closed, it closes the connection and returns
// false.
func (l *listener) pass(conn net.Conn, err error) bool {
	select {
	case l.out <- accepted{conn, err}:
		return true
	case <-l.closed:
		if conn != nil {
			conn.Close()
		}
		return false
	}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case a := <-l.out:
		return a.conn, a.err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. No connection is accepted afterwards.
func (l *listener) Close() (err error) {
	l.once.Do(func() {
		close(l.closed)
		err = l.closeOnce()
		l.accepting.Wait()
	})
	return err
}

// socket is a connection that this package can serve: one of TLS, or one that allows to check whether the client has disconnected.
type socket interface {
	net.Conn
	CloseWrite() error // net/http uses it so that its response to an incomplete request is not lost
}

// socketOf returns conn as a socket, or nil if net/http must serve it from the start.
func socketOf(conn net.Conn) socket {
	sock, ok := conn.(socket)
	if !ok || !canPeek {
		return nil
	}
	if _, secured := conn.(*tls.Conn); secured {
		return sock
	}
	if _, ok := conn.(syscall.Conn); !ok {
		return nil
	}
	return sock
}

// opaqueSocketOf returns a connection that socketOf has rejected as a socket, or nil if net/http must get it as it is.
func opaqueSocketOf(conn net.Conn) socket {
	if _, secured := conn.(*tls.Conn); secured {
		return nil
	}
	sock, _ := conn.(socket)
	return sock
}

// bufferedConn is a connection that was handed over. Read first returns the bytes that were already read.
type bufferedConn struct {
	socket
	listener *listener
	read     []byte
	outer    net.Conn // what net/http has: this, or the secureBufferedConn around it
	opaque   bool     // this package cannot serve the socket, and never takes it back

	closing    sync.Once
	dismissed  bool // idleConns.mu guards it
	noFarewell bool // as in conn; idleConns.mu guards it, and it does not change once dismissed is set

	// Used only by the goroutine in which net/http calls the handler.
	simpleRequests int // in a row
	takeBackAfter  int // so many
	takenBack      bool
}

// Read implements net.Conn.
func (r *bufferedConn) Read(b []byte) (int, error) {
	if len(r.read) == 0 {
		return r.socket.Read(b)
	}
	n := copy(b, r.read)
	if r.read = r.read[n:]; len(r.read) == 0 {
		r.read = nil // frees the buffer
	}
	return n, nil
}
