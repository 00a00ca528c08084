package transport

import (
	"net"
	"sync/atomic"
	"time"
)

// streamConn is the connection of a stream. A read fails if nothing arrives for timeout. Only one goroutine reads.
type streamConn struct {
	net.Conn
	level       atomic.Uint32 // of dialed streams: the cluster level that the other node was told
	renewal     bool          // of dialed streams: see headerRenewal
	tlsChanges  uint64        // of dialed streams: Transport.tlsChanges before the connection was opened
	timeout     time.Duration
	deadlineSet time.Time   // when the read deadline was last set; used by the reader only
	received    atomic.Bool // set whenever bytes arrive
	counters    *counters
}

func newStreamConn(conn net.Conn, timeout time.Duration, n *counters) *streamConn {
	return &streamConn{Conn: conn, timeout: timeout, counters: n}
}

// Read moves the deadline at most 16 times per timeout: setting it costs as much as reading a small frame.
func (c *streamConn) Read(p []byte) (int, error) {
	if now := time.Now(); now.Sub(c.deadlineSet) > c.timeout/16 {
		if err := c.SetReadDeadline(now.Add(c.timeout)); err != nil {
			return 0, err
		}
		c.deadlineSet = now
	}
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.counters.bytesReceived.Add(uint64(n))
		c.received.Store(true)
	}
	return n, err
}

// nonblockingConn writes without blocking.
type nonblockingConn interface {
	// TryWrite writes as much of b as fits into the socket buffer and returns the number of bytes written. It does not report errors: the
	// next blocking write returns them.
	TryWrite(b []byte) int
}

// nonblocking returns conn's nonblockingConn. It is nil if conn has none: splitTLS returns the socket of a TLS connection.
func nonblocking(conn net.Conn) nonblockingConn {
	if stream, ok := conn.(*streamConn); ok {
		conn = stream.Conn
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		return socketOf(tcp)
	}
	own, _ := conn.(nonblockingConn) // of a network in memory
	return own
}
