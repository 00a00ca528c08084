package network

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
)

// This file serves clients with and without TLS on one port, while a cluster turns its security on or off.

// recordHandshake is the first byte of every TLS connection. No HTTP request begins with it.
const recordHandshake = 0x16

// MixedTLSConn is the server's side of a connection. The first byte from the client decides whether it uses TLS. Only one goroutine at a
// time may read.
type MixedTLSConn struct {
	net.Conn // the socket
	config   *tls.Config
	known    bool                     // the first byte has arrived; used by Read only
	secured  atomic.Pointer[tls.Conn] // nil without TLS
}

// MixedTLSServer returns the server's side of an accepted connection. Clients that use TLS are served with config, which may require their
// certificates.
func MixedTLSServer(socket net.Conn, config *tls.Config) *MixedTLSConn {
	return &MixedTLSConn{Conn: socket, config: config}
}

// ListenMixedTLS returns a listener whose connections are those of MixedTLSServer.
func ListenMixedTLS(l net.Listener, config *tls.Config) net.Listener { return listener{l, config} }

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
	return MixedTLSServer(conn, l.config), nil
}

// Read implements net.Conn.
func (c *MixedTLSConn) Read(b []byte) (int, error) {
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
func (c *MixedTLSConn) Write(b []byte) (int, error) { return c.inner().Write(b) }

// Close implements net.Conn.
func (c *MixedTLSConn) Close() error { return c.inner().Close() }

// The servers of HTTP and Redis find CloseWrite by type assertion.
var _ interface{ CloseWrite() error } = (*MixedTLSConn)(nil)

// CloseWrite ends the stream to the client.
func (c *MixedTLSConn) CloseWrite() error {
	if half, ok := c.inner().(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// inner is a *tls.Conn, or else the socket.
func (c *MixedTLSConn) inner() net.Conn {
	if s := c.secured.Load(); s != nil {
		return s
	}
	return c.Conn
}

// UnwrapMixedTLS returns what a MixedTLSConn has become, a *tls.Conn or the socket, and any other connection unchanged. Call it after the
// first Read.
func UnwrapMixedTLS(conn net.Conn) net.Conn {
	if c, ok := conn.(*MixedTLSConn); ok {
		return c.inner()
	}
	return conn
}

// Secured reports whether the client uses TLS. Call it after the first Read.
func (c *MixedTLSConn) Secured() bool { return c.secured.Load() != nil }

// replay is a socket whose first bytes were already read.
type replay struct {
	net.Conn
	all io.Reader // those bytes, then the socket
}

// Read implements net.Conn.
func (r *replay) Read(b []byte) (int, error) { return r.all.Read(b) }
