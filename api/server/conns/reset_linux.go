package conns

import (
	"net"

	"golang.org/x/sys/unix"
)

// HasUnacknowledged reports whether the kernel holds written bytes that the peer's host has not acknowledged. It is false for nil, and
// without a TCP socket of the kernel.
func (c *Open) HasUnacknowledged() bool {
	if c == nil {
		return false
	}
	conn, ok := c.Conn.(*net.TCPConn)
	if !ok {
		return false
	}
	held := 0
	if raw, err := conn.SyscallConn(); err == nil { // after any error nothing counts as held
		_ = raw.Control(func(fd uintptr) { held, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
	}
	return held != 0
}
