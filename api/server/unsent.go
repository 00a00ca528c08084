//go:build linux || darwin

package server

import (
	"net"

	"golang.org/x/sys/unix"
)

// limitUnsent makes writes wait while the kernel has about so many bytes that it has not sent yet. Without that it takes megabytes for a
// peer that does not read. Unlike a small send buffer, it does not limit the bytes in flight.
func limitUnsent(conn *net.TCPConn, bytes int) {
	if raw, err := conn.SyscallConn(); err == nil { // without the option the connection works as well
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) })
	}
}
