// Package rawsocket reads and writes TCP connections with system calls that Go's scheduler does not see.
//
// The sockets are nonblocking, so raw calls are safe. The kernel often runs a reader that a write has woken before the write returns.
// With a usual call, Go's monitor thread then hands the processor (P) to another thread. Without these hand-overs a request takes some
// 4 % less CPU time on a busy machine. The package is for Unix, as nodes are.
package rawsocket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
)

// maxRawBytes limits a raw call, since a garbage collection has to wait for it.
const maxRawBytes = 64 << 10

// Conn is a TCP connection. Its errors are those of a *net.TCPConn.
type Conn struct {
	*net.TCPConn
	raw         syscall.RawConn
	read, write call
}

// call is a read or write in progress. Its state is stored here so that it allocates nothing.
type call struct {
	mu   sync.Mutex
	try  func(fd uintptr) (done bool)
	b    []byte
	n    int
	err  error
	wait bool // of a write: for room in the socket's buffer
}

// Wrap returns a *Conn if conn is a *net.TCPConn, and conn otherwise.
func Wrap(conn net.Conn) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return conn
	}
	c := &Conn{TCPConn: tcp, raw: raw}
	c.read.try, c.write.try = c.read.tryRead, c.write.tryWrite
	return c
}

// Listener wraps the connections that it accepts.
type Listener struct{ net.Listener }

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return Wrap(conn), err
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if len(b) == 0 || len(b) > maxRawBytes {
		return c.TCPConn.Read(b)
	}
	r := &c.read
	r.mu.Lock()
	defer r.mu.Unlock()
	r.b, r.n, r.err = b, 0, nil
	err := c.opError("read", c.raw.Read(r.try), r.err)
	if r.b = nil; err == nil && r.n == 0 {
		return 0, io.EOF
	}
	return r.n, err
}

func (c *call) tryRead(fd uintptr) bool {
	for {
		if c.n, c.err = receive(fd, c.b); !errors.Is(c.err, syscall.EINTR) {
			return !errors.Is(c.err, syscall.EAGAIN)
		}
	}
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	if len(b) == 0 || len(b) > maxRawBytes {
		return c.TCPConn.Write(b)
	}
	return c.send(b, true)
}

// TryWrite writes as much of b as the socket's buffer takes, and returns the number of bytes. It does not report errors: the next Write
// does. It must not run beside another write.
func (c *Conn) TryWrite(b []byte) int {
	n, _ := c.send(b, false)
	return n
}

func (c *Conn) send(b []byte, wait bool) (int, error) {
	w := &c.write
	w.mu.Lock()
	defer w.mu.Unlock()
	w.b, w.n, w.err, w.wait = b, 0, nil, wait
	err := c.opError("write", c.raw.Write(w.try), w.err)
	w.b = nil
	return w.n, err
}

func (c *call) tryWrite(fd uintptr) bool {
	for c.n < len(c.b) {
		n, err := send(fd, c.b[c.n:min(len(c.b), c.n+maxRawBytes)])
		switch c.n += n; {
		case errors.Is(err, syscall.EAGAIN):
			return !c.wait
		case err != nil && !errors.Is(err, syscall.EINTR):
			c.err = err
			return true
		}
	}
	return true
}

// opError returns the error of waiting for the socket or, without one, that of the system call, as package net reports them.
func (c *Conn) opError(op string, waiting, calling error) error {
	if waiting == nil && calling == nil {
		return nil
	}
	cause := os.NewSyscallError(op, calling)
	if waiting != nil {
		cause = errors.Unwrap(waiting) // a *net.OpError with another Op
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: cause}
}
