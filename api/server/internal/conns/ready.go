//go:build linux || darwin

package conns

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// ReadWouldBlock reports whether the node has read all that has arrived. It is true for nil, and without a socket of the kernel.
func (c *Open) ReadWouldBlock() bool { return !c.isReady(unix.POLLIN) }

// WriteWouldBlock reports whether the client must read before the node can write. It is true for nil, and without a socket of the kernel.
func (c *Open) WriteWouldBlock() bool { return !c.isReady(unix.POLLOUT) }

// isReady asks the kernel, because a goroutine stays in Read or Write until it gets a CPU. It does not wait for that goroutine.
func (c *Open) isReady(event int16) bool {
	if c == nil {
		return false
	}
	socket, ok := c.Conn.(syscall.Conn)
	if !ok {
		return false
	}
	ready := 0
	if raw, err := socket.SyscallConn(); err == nil { // after any error the socket counts as not ready
		_ = raw.Control(func(fd uintptr) { ready, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: event}}, 0) })
	}
	return ready > 0
}
