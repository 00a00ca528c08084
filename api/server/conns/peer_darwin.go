package conns

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringkv/ringkv/internal/network"
)

// States of netinet/tcp_fsm.h.
const (
	tcpClosed    = 0
	tcpCloseWait = 5
)

// kernelState has no times from macOS. The last answer stands for the last bytes sent, and only the reads date those received.
func (c *Open) kernelState(fd int) network.PeerState {
	info, err := unix.GetsockoptTCPConnectionInfo(fd, unix.IPPROTO_TCP, unix.TCP_CONNECTION_INFO)
	if err != nil {
		return network.PeerState{}
	}
	return network.PeerState{
		Closed:    info.State == tcpCloseWait || info.State == tcpClosed,
		Reset:     info.State == tcpClosed,
		InFlight:  info.Snd_sbbytes > 0,
		SinceSent: c.limiter.clock.now() - time.Duration(c.answered.Load()),
	}
}
