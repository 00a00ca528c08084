//go:build unix

package transport

import (
	"net"
	"syscall"
)

// socket is the nonblockingConn of a TCP connection.
type socket struct{ raw syscall.RawConn }

func socketOf(conn *net.TCPConn) nonblockingConn {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil
	}
	return socket{raw}
}

// TryWrite implements nonblockingConn.
func (s socket) TryWrite(b []byte) (n int) {
	_ = s.raw.Write(func(fd uintptr) bool {
		n, _ = syscall.Write(int(fd), b) // Go's sockets do not block
		return true
	})
	return max(n, 0)
}
