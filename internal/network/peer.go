package network

import "time"

// PeerState is what the kernel knows of the other end of a stream, even if the process has not read it yet.
type PeerState struct {
	// Closed says that the peer sends no more. It may still read: TCP does not tell a full close from that of the sending direction.
	Closed bool
	// Reset says that it does not read either. A host resets a connection if bytes arrive for a closed socket, or were unread at the close.
	Reset bool
	// InFlight says that sent bytes are not acknowledged yet.
	InFlight bool
	// WindowFull says that written bytes wait until the peer reads.
	WindowFull bool

	// SinceReceived and SinceSent are the times since the last bytes in each direction, or else since the connection was established.
	SinceReceived, SinceSent time.Duration
}
