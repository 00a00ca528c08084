package transport

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
)

// Identity identifies a node. Two nodes connect only if both are members of the same cluster. A node with the zero Identity
// (not admitted yet) neither dials nor accepts streams.
type Identity struct {
	Cluster string // 1 to 128 printable ASCII characters
	Node    ring.NodeID
}

// Statuses of a response. Handlers use those below StatusReserved; the transport uses the others.
const (
	StatusOK       uint8 = 0
	StatusReserved uint8 = 0xF0

	statusTooLarge   uint8 = 0xFE // the request was handled, but its response exceeds a frame
	statusOverloaded uint8 = 0xFF
)

// Handler handles the calls of other nodes.
type Handler interface {
	// HandleRequest runs on its own goroutine. ctx ends at the caller's deadline, when the caller's stream ends, or on
	// Close. The handler owns body. status must be below StatusReserved; the caller gets a *StatusError unless it is
	// StatusOK. respBody is copied.
	HandleRequest(ctx context.Context, from ring.NodeID, method uint8, body []byte) (status uint8, respBody []byte)
}

// Respond sends the response to one request. It must be called once, from any goroutine, and does not block. body is copied.
type Respond func(status uint8, body []byte)

// Config configures a Transport. Zero fields get their defaults.
type Config struct {
	// Identity returns this node's current identity. It is called for every new stream and must not block. Required.
	Identity func() Identity
	// InstanceID identifies this process. Two live processes with the same Identity run on copies of one data directory.
	// Printable ASCII. Default: random.
	InstanceID string
	// Listener accepts peer connections; the Transport closes it. Required.
	Listener net.Listener
	// Handler handles calls. Required.
	Handler Handler
	// HandleAsync may take a request that needs no waiting goroutine: it returns true and calls respond when the result is
	// known. It returns false to leave the request to Handler. It runs on the stream's reader and must not block. timeout is
	// the caller's remaining time, 0 for no limit. HandleAsync owns body. Close does not wait for requests that it took.
	// Optional.
	HandleAsync func(from ring.NodeID, method uint8, timeout time.Duration, body []byte, respond Respond) bool
	// HandleInline may answer a request synchronously on the stream's reader; it returns false to leave the request to
	// HandleAsync and Handler. It must not block or keep body. The responses to all requests of a frame are sent in one write,
	// ahead of other queued responses. Optional.
	HandleInline func(from ring.NodeID, method uint8, body []byte) (resp []byte, ok bool)
	// OnRaft receives the raft messages of one frame, in order, and owns the slice. It runs on the stream's reader: if it
	// blocks, nothing else of that peer is read, and the peer closes the stream after ReadTimeout. Required.
	OnRaft func(from ring.NodeID, batch []wire.RaftMessage)
	// OnLeaders receives the partitions that a peer announces to lead. It runs on the stream's reader and owns the slice.
	// Optional.
	OnLeaders func(from ring.NodeID, leaders []wire.Leader)
	// OnPeer is called when the stream to a peer is established or lost. Messages that it sends on connect use the new
	// stream. It runs on the peer's goroutine and must not call Close. Optional.
	OnPeer func(id ring.NodeID, connected bool)
	// OnDuplicateNode is called each time a peer refuses a stream because another process with this node's identity has one.
	// That may be this node's previous process, whose end the peer has not noticed yet. If the refusals last longer than
	// ReadTimeout plus BackoffMax, the other process is alive. It runs on the peer's goroutine and must not call Close.
	// Optional.
	OnDuplicateNode func(id ring.NodeID)
	// Invite returns the fields of the Invitation in a handshake with a peer. It must not block. Optional.
	Invite func(to ring.NodeID) (name, gossip string)
	// OnInvitation is called for each handshake that is refused because this node belongs to no cluster. It must not block. Optional.
	OnInvitation func(Invitation)
	// Adopt is called when a peer names a higher feature level of the cluster. It returns nil after this node has stored the
	// level durably and called SetClusterLevel; until then the peer is refused. A level above feature.Newest means that this
	// build is too old for the cluster. Default: such peers are refused.
	// It also runs on the reader of an open stream, which an error ends. So it must return well before ReadTimeout.
	Adopt func(level feature.Level) error
	// Logger logs new, lost and refused streams. Default: nothing is logged.
	Logger *slog.Logger
	// Dial opens a connection. Default: a net.Dialer. Tests inject faults here.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// TLS returns the configuration of the next connection, accepted or dialed. Both ends authenticate each other. Default: no
	// TLS.
	TLS func() (*tls.Config, error)
	// AcceptPlain and SendPlain are for the time in which a cluster turns TLS on or off: also accept connections without it, and dial
	// without it.
	AcceptPlain, SendPlain bool

	// DialTimeout limits one connection attempt, including the handshake. Default 2 s.
	DialTimeout time.Duration
	// PingInterval is the time between pongs, and the silence after which a dialer sends a ping. Default 700 ms.
	PingInterval time.Duration
	// ReadTimeout is how long a stream may be silent before it is closed. It must exceed two PingIntervals. Default 2.5 s.
	ReadTimeout time.Duration
	// BackoffMin and BackoffMax limit the pause between connection attempts. Default 50 ms and 1 s.
	BackoffMin time.Duration
	BackoffMax time.Duration
	// StallTimeout is how long a plain HTTP request may make no progress. Default 30 s.
	StallTimeout time.Duration

	// Answers is the memory for responses. Each peer has a share of it. The context of a Handler has a claim on that share, and
	// responses count there while they are queued. Default: MaxQueueBytes.
	Answers *budget.Pool
	// MaxQueueBytes limits the messages and requests queued for one stream; its last eighth is for small ones. A peer's requests are
	// refused while its queued responses exceed Answers by so much. Default 64 MiB.
	MaxQueueBytes int
	// FrameBytes is the maximum payload of a frame with several envelopes. A larger envelope gets its own frame. Default
	// 1 MiB.
	FrameBytes int
	// MaxCalls limits the calls in flight to one peer. Default 65536, because a transaction has a call for each of its partitions.
	MaxCalls int
	// MaxHandlers limits the requests of all peers that are handled concurrently. At most 4096 of them have a goroutine. Default 65536.
	MaxHandlers int
}

func (c Config) withDefaults() Config {
	c.DialTimeout = cmp.Or(c.DialTimeout, 2*time.Second)
	c.PingInterval = cmp.Or(c.PingInterval, 700*time.Millisecond)
	c.ReadTimeout = cmp.Or(c.ReadTimeout, 2500*time.Millisecond)
	c.BackoffMin = cmp.Or(c.BackoffMin, 50*time.Millisecond)
	c.BackoffMax = cmp.Or(c.BackoffMax, time.Second)
	c.StallTimeout = cmp.Or(c.StallTimeout, 30*time.Second)
	c.MaxQueueBytes = cmp.Or(c.MaxQueueBytes, 64<<20)
	c.FrameBytes = cmp.Or(c.FrameBytes, 1<<20)
	c.MaxCalls = cmp.Or(c.MaxCalls, 1<<16)
	c.MaxHandlers = cmp.Or(c.MaxHandlers, 1<<16)
	if c.Answers == nil {
		c.Answers = budget.NewPool(int64(c.MaxQueueBytes))
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.Dial == nil {
		c.Dial = (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext
	}
	c.InstanceID = cmp.Or(c.InstanceID, rand.Text())
	if c.OnDuplicateNode == nil {
		c.OnDuplicateNode = func(ring.NodeID) {}
	}
	if c.Adopt == nil {
		c.Adopt = func(feature.Level) error { return errors.New("this node cannot adopt a feature level") }
	}
	if c.OnLeaders == nil {
		c.OnLeaders = func(ring.NodeID, []wire.Leader) {}
	}
	if c.OnPeer == nil {
		c.OnPeer = func(ring.NodeID, bool) {}
	}
	return c
}

// validate checks a Config after withDefaults.
func (c Config) validate() error {
	switch {
	case c.Identity == nil:
		return errors.New("transport: config: no Identity")
	case c.Listener == nil:
		return errors.New("transport: config: no Listener")
	case c.Handler == nil:
		return errors.New("transport: config: no Handler")
	case c.OnRaft == nil:
		return errors.New("transport: config: no OnRaft")
	case c.ReadTimeout <= 2*c.PingInterval:
		return errors.New("transport: config: ReadTimeout must exceed two PingIntervals")
	case c.FrameBytes > wire.MaxFrame:
		return errors.New("transport: config: FrameBytes exceeds the maximum frame size")
	case c.BackoffMin > c.BackoffMax:
		return errors.New("transport: config: BackoffMin exceeds BackoffMax")
	}
	return nil
}
