package conns

import (
	"context"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/api/server/http1"
)

// boundedListener accepts connections as long as there is room for strangers. A stranger is a connection on which no request has been
// accepted yet; health checks and metrics do not count.
type boundedListener struct {
	net.Listener
	limiter *Limiter
	secure  func(net.Conn) net.Conn
	once    sync.Once
	closed  chan struct{}
}

var _ http1.AcceptQueue = (*boundedListener)(nil)

// Listen returns a listener whose connections l limits. secure wraps each of them, for TLS.
func (l *Limiter) Listen(inner net.Listener, secure func(net.Conn) net.Conn) net.Listener {
	l.clock.start(inner)
	return &boundedListener{Listener: inner, limiter: l, secure: secure, closed: make(chan struct{})}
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
	return l.secure(l.limiter.track(accepted)), nil
}

// makeRoom closes old strangers until there is room for a new one. It returns false if the listener is closed.
func (l *boundedListener) makeRoom() bool {
	for {
		old, full := l.limiter.oldestStranger()
		switch {
		case !full:
			return true
		case old != nil:
			l.limiter.evicted.Add(1)
			_ = old.Close()
			continue
		}
		select {
		case <-l.limiter.left:
		case <-time.After(silentGrace / 4):
		case <-l.closed:
			return false
		}
	}
}

// RefuseNew makes the kernel refuse new connections, if it can. Accept still returns the queued ones. It reports whether the listener is a
// socket of the kernel.
func (l *boundedListener) RefuseNew() bool {
	socket, ok := l.Listener.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	return err == nil && raw.Control(refuseNew) == nil
}

// Close implements net.Listener.
func (l *boundedListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// track adds an accepted connection to the strangers.
func (l *Limiter) track(accepted net.Conn) net.Conn {
	tracked := l.add(accepted)
	if tcp, ok := accepted.(*net.TCPConn); ok {
		return &trackedTCP{tcp, tracked}
	}
	return tracked
}

// Read implements net.Conn.
func (c *Open) Read(b []byte) (int, error) {
	began := c.limiter.clock.now()
	n, err := c.Conn.Read(b)
	if n == 0 {
		return 0, err
	}
	c.noteRead(began, n < len(b))
	if !c.heard.Load() {
		c.heard.Store(true)
	}
	return n, err
}

// Close implements net.Conn.
func (c *Open) Close() error {
	err := c.Conn.Close()
	c.limiter.remove(c)
	return err
}

// LocalAddr implements net.Conn. Contexts of requests have the address, and so the connection.
func (c *Open) LocalAddr() net.Addr { return &connAddr{c.Conn.LocalAddr(), c} }

// trackedTCP has all methods of a TCP connection: http1 needs its socket, and net.Buffers writes several buffers at once.
type trackedTCP struct {
	*net.TCPConn
	tracked *Open
}

// Packages http1, redis and secret find these methods by type assertion.
var _ interface {
	syscall.Conn
	CloseWrite() error
} = (*trackedTCP)(nil)

// Read implements net.Conn.
func (c *trackedTCP) Read(b []byte) (int, error) { return c.tracked.Read(b) }

// Close implements net.Conn.
func (c *trackedTCP) Close() error { return c.tracked.Close() }

// LocalAddr implements net.Conn.
func (c *trackedTCP) LocalAddr() net.Addr { return c.tracked.LocalAddr() }

// connAddr is the server's address of a connection.
type connAddr struct {
	net.Addr
	conn *Open
}

// Of returns the connection of a request, nil in tests without one.
func Of(ctx context.Context) *Open {
	if addr, ok := ctx.Value(http.LocalAddrContextKey).(*connAddr); ok {
		return addr.conn
	}
	return nil
}

// OfConn returns the connection that conn is or wraps, nil if no listener of this package has accepted it.
func OfConn(conn net.Conn) *Open {
	if addr, ok := conn.LocalAddr().(*connAddr); ok {
		return addr.conn
	}
	return nil
}

// IsClient reports whether a connection has a place among the clients.
func IsClient(conn net.Conn) bool {
	c := OfConn(conn)
	return c != nil && c.isClient.Load()
}
