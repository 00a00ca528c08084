package conns

import (
	"net"

	"github.com/ringkv/ringkv/internal/network"
)

// peerState asks the kernel, or the network in memory. If neither can tell, the client counts as connected.
func (c *Open) peerState() network.PeerState {
	if inMemory, ok := c.Conn.(interface{ PeerState() network.PeerState }); ok {
		return inMemory.PeerState()
	}
	var s network.PeerState
	socket, ok := c.Conn.(*net.TCPConn)
	if !ok {
		return s
	}
	raw, err := socket.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { s = c.kernelState(int(fd)) })
	}
	if err != nil { // the node itself has closed the socket
		return network.PeerState{Closed: true, Reset: true}
	}
	return s
}

// HasClosed reports whether the client has closed the connection, or its sending direction. It is false for nil.
func (c *Open) HasClosed() bool { return c != nil && c.peerState().Closed }
