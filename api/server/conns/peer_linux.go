package conns

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringkv/ringkv/internal/network"
)

func (*Open) kernelState(fd int) network.PeerState {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return network.PeerState{}
	}
	return network.PeerState{
		Closed:        info.State == unix.BPF_TCP_CLOSE_WAIT || info.State == unix.BPF_TCP_CLOSE,
		Reset:         info.State == unix.BPF_TCP_CLOSE,
		InFlight:      info.Unacked > 0,
		WindowFull:    info.Unacked == 0 && info.Notsent_bytes > 0,
		SinceReceived: time.Duration(info.Last_data_recv) * time.Millisecond,
		SinceSent:     time.Duration(info.Last_data_sent) * time.Millisecond,
	}
}
