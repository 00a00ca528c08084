package server

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
)

// boundedListener accepts connections as long as there is room for strangers. A stranger is a connection on which no request has been
// accepted yet; health checks and metrics do not count.
type boundedListener struct {
	net.Listener
	s      *Server
	once   sync.Once
	closed chan struct{}
}

func (s *Server) bounded(l net.Listener) net.Listener {
	return &boundedListener{Listener: l, s: s, closed: make(chan struct{})}
}

// Accept implements net.Listener.
func (l *boundedListener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if !l.makeRoom() {
		_ = accepted.Close()
		return nil, net.ErrClosed
	}
	tracked := l.s.track(accepted)
	if l.s.cfg.TLS != nil {
		return l.s.secure(tracked), nil
	}
	return tracked, nil
}

// makeRoom closes old strangers until there is room for a new one. It returns false if the listener is closed.
func (l *boundedListener) makeRoom() bool {
	for {
		old, full := l.s.places.oldestStranger()
		switch {
		case !full:
			return true
		case old != nil:
			l.s.metrics.evicted.Inc()
			_ = trackedConn{old, l.s.places}.Close()
			continue
		}
		select {
		case <-l.s.places.left:
		case <-time.After(silentGrace / 4):
		case <-l.closed:
			return false
		}
	}
}

// SetDeadline sets until when Accept waits for a connection.
func (l *boundedListener) SetDeadline(t time.Time) error {
	queue, ok := l.Listener.(interface{ SetDeadline(time.Time) error })
	if !ok {
		return errors.ErrUnsupported
	}
	return queue.SetDeadline(t)
}

// Close implements net.Listener.
func (l *boundedListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// track adds an accepted connection to the strangers.
func (s *Server) track(accepted net.Conn) net.Conn {
	tracked := trackedConn{s.places.add(accepted), s.places}
	if tcp, ok := accepted.(*net.TCPConn); ok {
		return &trackedTCP{tcp, tracked}
	}
	return &tracked
}

// trackedConn tells places what happens to a connection.
type trackedConn struct {
	*openConn
	places *places
}

// Read implements net.Conn.
func (c trackedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && !c.heard.Load() {
		c.heard.Store(true)
	}
	return n, err
}

// Close implements net.Conn.
func (c trackedConn) Close() error {
	err := c.Conn.Close()
	c.places.remove(c.openConn)
	return err
}

// LocalAddr implements net.Conn. Contexts of requests have the address, and so the connection.
func (c trackedConn) LocalAddr() net.Addr { return &connAddr{c.Conn.LocalAddr(), c.openConn} }

// trackedTCP has all methods of a TCP connection: http1 needs its socket, and net.Buffers writes several buffers at once.
type trackedTCP struct {
	*net.TCPConn
	tracked trackedConn
}

// Read implements net.Conn.
func (c *trackedTCP) Read(b []byte) (int, error) { return c.tracked.Read(b) }

// Close implements net.Conn.
func (c *trackedTCP) Close() error { return c.tracked.Close() }

// LocalAddr implements net.Conn.
func (c *trackedTCP) LocalAddr() net.Addr { return c.tracked.LocalAddr() }

// connAddr is the server's address of a connection.
type connAddr struct {
	net.Addr
	conn *openConn
}

// connOf returns the connection of a request, nil in tests without one.
func connOf(ctx context.Context) *openConn {
	if addr, ok := ctx.Value(http.LocalAddrContextKey).(*connAddr); ok {
		return addr.conn
	}
	return nil
}

// isClient reports whether a connection has a place among the clients.
func isClient(conn net.Conn) bool {
	addr, ok := conn.LocalAddr().(*connAddr)
	return ok && addr.conn.isClient.Load()
}

// admit gives the connection of an accepted request a place among the clients. Monitoring needs none, so that it works while there is
// none. Errors: as places.admit.
func (s *Server) admit(r *http.Request, c *openConn) error {
	if c == nil || c.isClient.Load() {
		return nil
	}
	switch r.URL.Path {
	case api.PathHealth, api.PathReady, api.PathMetrics:
		return nil
	}
	err := s.places.admit(r.Context(), c, func() bool { return s.httpServer.CloseLongestIdle(isClient) })
	if errors.Is(err, api.ErrOverloaded) {
		s.warnFull.Do(func() { s.cfg.Logger.Warn("requests are refused", "error", err) })
	}
	return err
}
