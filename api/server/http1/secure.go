package http1

import (
	"crypto/tls"
	"net"
	"time"
)

// secureBufferedConn is a TLS connection that was handed over after its first request.
type secureBufferedConn struct {
	*bufferedConn
	secured *tls.Conn
}

// ConnectionState makes net/http set Request.TLS.
func (c *secureBufferedConn) ConnectionState() tls.ConnectionState {
	return c.secured.ConnectionState()
}

// buffered returns the connection to hand over after the bytes read were read from the socket.
func (c *conn) buffered(read []byte) net.Conn {
	conn := &bufferedConn{socket: c.sock, listener: c.listener, takeBackAfter: c.nextTakeBackAfter(), read: append([]byte(nil), read...)}
	conn.outer, conn.noFarewell = conn, c.noFarewell
	if s, ok := c.sock.(*tls.Conn); ok {
		conn.outer = &secureBufferedConn{conn, s}
	}
	return conn.outer
}

// wasHandedOver reports whether this package has served conn before net/http. A TLS connection is handed over as it is if the client
// does not speak HTTP/1.1, or if its handshake has failed.
func wasHandedOver(conn net.Conn) bool {
	if _, secured := conn.(*tls.Conn); secured {
		return socketOf(conn) != nil
	}
	return asBuffered(conn) != nil
}

// handshake does the handshake of a TLS connection. If it fails, it leaves the connection to net/http, which logs the reason and
// answers clients that speak plain HTTP.
func (c *conn) handshake() (ok bool) {
	s, ok := c.sock.(*tls.Conn)
	if !ok {
		return true
	}
	if err := s.Handshake(); err != nil {
		c.handOver(s)
		return false
	}
	state := s.ConnectionState()
	if p := state.NegotiatedProtocol; p != "" && p != "http/1.1" {
		c.handOver(s)
		return false
	}
	c.template.TLS = &state
	return true
}

// interrupt ends a connection that waits for a request. If it has TLS, its own goroutine closes it: the last message to the client
// may take seconds if the client does not read.
func (c *conn) interrupt() {
	if s, ok := c.sock.(*tls.Conn); ok {
		_ = s.SetDeadline(time.Unix(1, 0))
		return
	}
	c.sock.Close()
}

// closeNow closes the connection without a last message to the client.
func (c *conn) closeNow() {
	if s, ok := c.sock.(*tls.Conn); ok {
		s.NetConn().Close()
		return
	}
	c.sock.Close()
}
