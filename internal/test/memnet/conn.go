package memnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/internal/network"
)

// segment is a write on its way. Without data it is the end of the stream.
type segment struct {
	data    []byte
	arrives time.Time
	held    bool // written during a cut
}

// conn is one end of a stream.
type conn struct {
	host          *Host
	local, remote netip.AddrPort
	peer          *conn

	in     []segment
	unread int // bytes of in
	sent   int // bytes

	lastTaken time.Time // when the last bytes that were read had arrived; at first when the stream began, like the next two
	lastSent  time.Time
	lastAcked time.Time // when the peer's host will have acknowledged or refused all that was sent
	dropped   bool      // bytes were written after the peer had closed

	readDeadline, writeDeadline time.Time
	closed, writeClosed, reset  bool
	readable, writable          signal
}

// signal wakes all goroutines that wait for it.
type signal struct{ c chan struct{} }

func (s *signal) fire() {
	if s.c != nil {
		close(s.c)
		s.c = nil
	}
}

// wait releases the network's mutex until the signal fires or until a time, if that is not zero.
func (n *Network) wait(s *signal, until time.Time) {
	if s.c == nil {
		s.c = make(chan struct{})
	}
	fired := s.c
	n.mu.Unlock()
	defer n.mu.Lock()
	if until.IsZero() {
		<-fired
		return
	}
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()
	select {
	case <-fired:
	case <-timer.C:
	}
}

func newConn(h *Host, local, remote netip.AddrPort) *conn {
	now := time.Now()
	c := &conn{host: h, local: local, remote: remote, lastTaken: now, lastSent: now, lastAcked: now}
	h.net.conns[c] = true
	return c
}

func (c *conn) wake() {
	c.readable.fire()
	c.writable.fire()
}

// broken returns why an operation cannot go on, or nil.
func (c *conn) broken(op string, deadline time.Time) error {
	switch {
	case c.closed:
		return &net.OpError{Op: op, Net: "tcp", Err: net.ErrClosed}
	case !deadline.IsZero() && !time.Now().Before(deadline):
		return &net.OpError{Op: op, Net: "tcp", Err: os.ErrDeadlineExceeded}
	case c.reset:
		return opError(op, syscall.ECONNRESET)
	}
	return nil
}

func (c *conn) Read(b []byte) (int, error) {
	n := c.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		if err := c.broken("read", c.readDeadline); err != nil || len(b) == 0 {
			return 0, err
		}
		if until := c.host.resumes; until.After(time.Now()) {
			n.wait(&c.readable, until)
			continue
		}
		if read := c.take(b); read > 0 {
			c.peer.writable.fire()
			return read, nil
		}
		until := c.readDeadline
		switch {
		case c.arrived():
			return 0, io.EOF
		case len(c.in) > 0 && c.in[0].arrives.After(time.Now()) && (until.IsZero() || c.in[0].arrives.Before(until)):
			until = c.in[0].arrives
		}
		n.wait(&c.readable, until)
	}
}

// arrived reports whether the first segment can be read.
func (c *conn) arrived() bool { return len(c.in) > 0 && c.hasArrived(&c.in[0]) }

func (c *conn) hasArrived(s *segment) bool {
	if s.arrives.After(time.Now()) {
		return false
	}
	return !s.held || !c.host.net.links[route{c.remote.Addr(), c.local.Addr()}].Cut
}

// take moves the bytes that have arrived to b.
func (c *conn) take(b []byte) (read int) {
	for read < len(b) && c.arrived() && c.in[0].data != nil {
		first := &c.in[0]
		n := copy(b[read:], first.data)
		read += n
		c.lastTaken = latest(c.lastTaken, first.arrives)
		if first.data = first.data[n:]; len(first.data) == 0 {
			*first, c.in = segment{}, c.in[1:]
		}
	}
	c.unread -= read
	return read
}

func (c *conn) Write(b []byte) (written int, err error) {
	n := c.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		if err := c.broken("write", c.writeDeadline); err != nil {
			return written, err
		}
		if c.writeClosed {
			return written, opError("write", syscall.EPIPE)
		}
		if len(b) == 0 {
			return 0, c.probe()
		}
		if written += c.put(b[written:]); written == len(b) {
			return written, nil
		}
		if !c.reset {
			n.wait(&c.writable, c.writeDeadline)
		}
	}
}

// probe returns the error of an empty write. With TCP, that shows the reset of a peer that has closed with unread bytes.
func (c *conn) probe() error {
	if c.refused() && c.peer.unread > 0 {
		return opError("write", syscall.ECONNRESET)
	}
	return nil
}

// TryWrite writes what fits into the window, as package transport does with a socket.
func (c *conn) TryWrite(b []byte) int {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	if c.closed || c.writeClosed || c.reset {
		return 0
	}
	return c.put(b)
}

// put sends as much of b as fits into the window.
func (c *conn) put(b []byte) int {
	if c.refused() {
		if len(c.in) == 0 || c.in[len(c.in)-1].data != nil {
			c.reset = true // after a loss of power
			c.wake()
		}
		c.writeClosed = true // as with TCP, only the next write fails
		c.dropped = true
		c.noteSent(c.host.pauseLeft() + c.host.net.latency)
		return len(b)
	}
	if b = b[:min(len(b), c.host.net.window-c.peer.unread)]; len(b) > 0 {
		c.send(bytes.Clone(b))
	}
	return len(b)
}

// refused reports whether the other host responds that it has no such connection.
func (c *conn) refused() bool {
	n, here, there := c.host.net, c.local.Addr(), c.remote.Addr()
	return c.peer.closed && n.hosts[there].state != poweredOff && !n.links[route{here, there}].Cut && !n.links[route{there, here}].Cut
}

func (c *conn) send(data []byte) {
	n, r := c.host.net, route{c.local.Addr(), c.remote.Addr()}
	d, lost := n.travel(r)
	for pause := retransmission; lost; pause *= 2 {
		d += pause
		_, lost = n.travel(r)
	}
	d += c.host.pauseLeft()
	if data != nil {
		c.noteSent(d)
	}
	if len(c.peer.in) == 0 {
		c.peer.readable.fire()
	}
	c.peer.in = append(c.peer.in, segment{data, time.Now().Add(d), n.links[r].Cut})
	c.peer.unread += len(data)
	c.sent += len(data)
	n.carried[r] += len(data)
}

// noteSent notes bytes that take d to the peer. The answer of its host takes as long.
func (c *conn) noteSent(d time.Duration) {
	left := c.host.pauseLeft()
	c.lastSent = time.Now().Add(left)
	c.lastAcked = latest(c.lastAcked, c.lastSent.Add(2*(d-left)))
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// PeerState tells what a kernel would know.
func (c *conn) PeerState() network.PeerState {
	n, now := c.host.net, time.Now()
	n.mu.Lock()
	defer n.mu.Unlock()
	s := network.PeerState{InFlight: c.lastAcked.After(now), SinceSent: max(now.Sub(c.lastSent), 0)}
	received := c.lastTaken
	for i := 0; i < len(c.in) && c.hasArrived(&c.in[i]); i++ {
		if c.in[i].data == nil {
			s.Closed = true
		} else {
			received = latest(received, c.in[i].arrives)
		}
	}
	s.SinceReceived = now.Sub(received)
	s.Reset = c.reset || c.closed || s.Closed && !s.InFlight && c.peer.closed && (c.dropped || c.peer.unread > 0)
	s.Closed = s.Closed || s.Reset
	s.WindowFull = !s.InFlight && c.peer.unread >= n.window
	return s
}

// Carried returns how many bytes were ever written to streams from one address to another.
func (n *Network) Carried(from, to netip.Addr) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.carried[route{from, to}]
}

// Sent returns how many bytes the host has written to the streams that are open.
func (h *Host) Sent() (sent int) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	for c := range h.net.conns {
		if c.host == h {
			sent += c.sent
		}
	}
	return sent
}

// CloseWrite ends the stream to the other end.
func (c *conn) CloseWrite() error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	c.closeWrite()
	return nil
}

func (c *conn) closeWrite() {
	if !c.writeClosed && c.host.state != poweredOff {
		c.send(nil)
	}
	c.writeClosed = true
}

func (c *conn) Close() error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	c.close()
	return nil
}

func (c *conn) close() {
	c.closeWrite()
	c.closed = true
	delete(c.host.net.conns, c)
	c.wake()
	c.peer.writable.fire()
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	c.readDeadline = t
	c.readable.fire()
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	c.writeDeadline = t
	c.writable.fire()
	return nil
}
