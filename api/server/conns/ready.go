//go:build linux || darwin

package conns

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// ReadWouldBlock reports whether the node has read all that has arrived. It is true for nil, and without a socket of the kernel.
func (c *Open) ReadWouldBlock() bool { return c == nil || !isReady(c.Conn, unix.POLLIN) }

// WriteWouldBlock reports whether the client must read before the node can write. It is true for nil, and without a socket of the kernel.
func (c *Open) WriteWouldBlock() bool { return c == nil || !isReady(c.Conn, unix.POLLOUT) }

// HasQueued reports whether a connection waits for Accept.
func (l *boundedListener) HasQueued() bool { return isReady(l.Listener, unix.POLLIN) }

// isReady asks the kernel, because a goroutine stays in Read or Write until it gets a CPU. It does not wait for that goroutine.
func isReady(connOrListener any, event int16) bool {
	socket, ok := connOrListener.(syscall.Conn)
	if !ok {
		return false
	}
	ready := 0
	if raw, err := socket.SyscallConn(); err == nil { // after any error the socket counts as not ready
		_ = raw.Control(func(fd uintptr) { ready, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: event}}, 0) })
	}
	return ready > 0
}
