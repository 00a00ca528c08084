package conns

import (
	"math"

	"golang.org/x/sys/unix"
)

// refuseNew binds a listening socket to a network interface that does not exist. A new SYN then finds no listener, and is refused at once.
// Queued connections and running handshakes stay, which shutdown(2) would reset. Before Linux 5.7 it fails without CAP_NET_RAW.
func refuseNew(fd uintptr) {
	_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, math.MaxInt32) // after an error only Close refuses
}
