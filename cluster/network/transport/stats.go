package transport

import (
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// counters holds the totals of all streams.
type counters struct {
	framesSent               atomic.Uint64
	bytesSent, bytesReceived atomic.Uint64
	raftReceived             atomic.Uint64
	requests                 atomic.Uint64
	inline                   atomic.Uint64 // requests that Config.HandleInline answered
	handling                 atomic.Int64
}

// Stats holds totals over all peers since New.
type Stats struct {
	FramesSent               uint64
	BytesSent, BytesReceived uint64 // of streams, including frame headers
	RaftReceived             uint64
	Requests                 uint64 // of other nodes, handled
	Handling                 int64  // requests of other nodes being handled now
}

// PeerStatus is the state of this node's stream to a peer.
type PeerStatus struct {
	ID          ring.NodeID
	Addr        string
	Connected   bool
	Since       time.Time // when Connected last changed
	LastError   string    // why the last attempt or connection ended; may be empty
	QueuedBytes int       // not yet written
	Calls       int       // in flight

	// Resolved is the ip:port at which the stream has reached the peer. It is empty unless there is a stream and Addr has a host name.
	Resolved string
}

// Stats returns the current totals.
func (t *Transport) Stats() Stats {
	n := &t.counters
	return Stats{
		FramesSent: n.framesSent.Load(),
		BytesSent:  n.bytesSent.Load(), BytesReceived: n.bytesReceived.Load(),
		RaftReceived: n.raftReceived.Load(),
		Requests:     n.requests.Load() + n.inline.Load(),
		Handling:     n.handling.Load(),
	}
}
