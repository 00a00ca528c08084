// Package mixedtls serves clients with and without TLS on one port, while a cluster turns its security on or off.
package mixedtls

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
)

// recordHandshake is the first byte of every TLS connection. No HTTP request begins with it.
const recordHandshake = 0x16

// Conn is the server's side of a connection. The first byte from the client decides whether it uses TLS. Only one goroutine at a time may
// read.
type Conn struct {
	net.Conn // the socket
	config   *tls.Config
	known    bool                     // the first byte has arrived; used by Read only
	secured  atomic.Pointer[tls.Conn] // nil without TLS
}

// Server returns the server's side of an accepted connection. Clients that use TLS are served with config, which may require their
// certificates.
func Server(socket net.Conn, config *tls.Config) *Conn { return &Conn{Conn: socket, config: config} }

// Listen returns a listener whose connections are those of Server.
func Listen(l net.Listener, config *tls.Config) net.Listener { return listener{l, config} }

type listener struct {
	net.Listener
	config *tls.Config
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return Server(conn, l.config), nil
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if s := c.secured.Load(); s != nil {
		return s.Read(b)
	}
	n, err := c.Conn.Read(b)
	if c.known || n == 0 {
		return n, err
	}
	c.known = true
	if b[0] != recordHandshake {
		return n, err
	}
	s := tls.Server(&replay{c.Conn, io.MultiReader(bytes.NewReader(bytes.Clone(b[:n])), c.Conn)}, c.config)
	c.secured.Store(s)
	return s.Read(b)
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) { return c.inner().Write(b) }

// Close implements net.Conn.
func (c *Conn) Close() error { return c.inner().Close() }

// The servers of HTTP and Redis find CloseWrite by type assertion.
var _ interface{ CloseWrite() error } = (*Conn)(nil)

// CloseWrite ends the stream to the client.
func (c *Conn) CloseWrite() error {
	if half, ok := c.inner().(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// inner is a *tls.Conn, or else the socket.
func (c *Conn) inner() net.Conn {
	if s := c.secured.Load(); s != nil {
		return s
	}
	return c.Conn
}

// Unwrap returns what a Conn has become, a *tls.Conn or the socket, and any other connection unchanged. Call it after the first Read.
func Unwrap(conn net.Conn) net.Conn {
	if c, ok := conn.(*Conn); ok {
		return c.inner()
	}
	return conn
}

// Secured reports whether the client uses TLS. Call it after the first Read.
func (c *Conn) Secured() bool { return c.secured.Load() != nil }

// replay is a socket whose first bytes were already read.
type replay struct {
	net.Conn
	all io.Reader // those bytes, then the socket
}

// Read implements net.Conn.
func (r *replay) Read(b []byte) (int, error) { return r.all.Read(b) }
