//go:build linux || darwin

package conns

import (
	"net"

	"golang.org/x/sys/unix"
)

// LimitUnsent makes writes wait while the kernel has about so many bytes that it has not sent yet. Without that it takes megabytes for a
// peer that does not read. Unlike a small send buffer, it does not limit the bytes in flight.
func (c *Open) LimitUnsent(bytes int) {
	conn, ok := c.Conn.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := conn.SyscallConn(); err == nil { // without the option the connection works as well
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) })
	}
}
