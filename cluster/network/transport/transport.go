// Package transport connects the nodes of a cluster: it owns the peer port, one stream to every peer, and plain HTTP requests for
// joining and snapshots. It does not interpret messages. SetPeers tells it the members.
//
// Every node dials every other one, so two nodes have two streams. The dialer sends raft messages, calls, announcements of leaders,
// and the feature level, which overtakes all others. The acceptor sends only responses, pongs, and a goodbye when it stops. A
// stream that ends therefore ends exactly the calls made on it.
//
//   - Raft messages and announcements arrive at most once. MsgApp, MsgSnap and MsgProp keep their order on a stream; others may
//     overtake them.
//   - A call is handled at most once and never retried. It ends with its response, its context or its stream. Unsent tells whether the
//     other node may have handled it.
//   - A request carries the remaining time, so clocks need not agree. Its handler is not told if the caller gives up early.
//   - A dead link is detected within ReadTimeout + PingInterval (3.2 s).
//   - If a queue is full, raft messages are dropped and calls get ErrOverloaded, instead of blocking.
//   - No response ends a stream. One that exceeds a frame becomes a *StatusError.
package transport

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/ring"
)

// Transport is one node's connections to all others. Its methods may be called from any goroutine.
type Transport struct {
	epoch      time.Time // see keepalive
	cfg        Config
	counters   counters
	mux        *http.ServeMux
	server     *http.Server
	client     *http.Client
	calls      sync.Pool // of *call
	levels     levels
	tlsChanges atomic.Uint64 // number of calls of RenewTLS
	handshakes atomic.Uint64 // number of accepted streams
	goroutines atomic.Int64  // that run Config.Handler

	ctx    context.Context // ends when Close is called
	cancel context.CancelCauseFunc

	staying         context.Context // ends when Leave or Close is called
	leave           context.CancelCauseFunc
	awaitingGoodbye atomic.Int64 // counts the streams and handshakes of dialers that understand a goodbye

	peers atomic.Pointer[map[ring.NodeID]*peer] // copy on write

	mu       sync.Mutex // guards the fields below
	started  bool
	closed   bool
	inbound  map[ring.NodeID]*inbound // the latest stream of each node
	replaced map[*inbound]struct{}    // earlier streams that have not ended yet
	refusals map[refusal]struct{}     // already logged
	wg       sync.WaitGroup           // all goroutines; Add only while closed is false
}

// New returns a Transport. Call Handle for all HTTP handlers, then Start.
func New(cfg Config) (*Transport, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	t := &Transport{
		epoch:    time.Now(),
		cfg:      cfg,
		mux:      http.NewServeMux(),
		inbound:  make(map[ring.NodeID]*inbound),
		replaced: make(map[*inbound]struct{}),
		refusals: make(map[refusal]struct{}),
	}
	t.ctx, t.cancel = context.WithCancelCause(context.Background())
	t.staying, t.leave = context.WithCancelCause(t.ctx)
	t.calls.New = func() any { return &call{ended: make(chan struct{}, 1)} }
	t.peers.Store(&map[ring.NodeID]*peer{})
	t.server = t.newServer()
	t.client = t.newClient(t.cfg.StallTimeout)
	t.mux.HandleFunc("GET "+streamPath, t.acceptStream)
	return t, nil
}

// Handle registers an HTTP handler on the peer port. The pattern is one of http.ServeMux. A request fails after StallTimeout without
// progress, so a handler that takes longer must respond first and be polled.
func (t *Transport) Handle(pattern string, h http.Handler) {
	t.mux.Handle(pattern, h)
}

// Client returns the client for plain HTTP requests to the peer ports of other nodes. URLs begin with http:// even with TLS.
// A request fails if it makes no progress for StallTimeout. Use a context to limit its total time.
func (t *Transport) Client() *http.Client {
	return t.client
}

// Addr returns the address of the peer port.
func (t *Transport) Addr() net.Addr {
	return t.cfg.Listener.Addr()
}

// Start accepts connections until Close.
func (t *Transport) Start() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.started || t.closed {
		return
	}
	t.started = true
	t.wg.Go(t.serve)
}

// Close ends all connections and calls, cancels the contexts of handlers, and returns after the last goroutine has ended.
func (t *Transport) Close() error {
	t.cancel(ErrClosed)
	t.mu.Lock()
	already := t.closed
	t.closed = true
	t.mu.Unlock()
	var err error
	if !already {
		err = errors.Join(t.server.Close(), ignoreClosed(t.cfg.Listener.Close()))
	}
	t.wg.Wait()
	t.client.CloseIdleConnections()
	return err
}

// track adds the calling goroutine to those that Close waits for. It returns false after Close.
func (t *Transport) track() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.wg.Add(1)
	return true
}

// spawn runs fn in a goroutine that Close waits for. It does nothing after Close.
func (t *Transport) spawn(fn func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.wg.Go(fn)
	}
}

// SetPeers sets the nodes to connect to and their addresses. It skips this node. It closes the streams to nodes that are missing
// or have a new address, and does not wait for their goroutines.
func (t *Transport) SetPeers(addrs map[ring.NodeID]string) {
	self := t.cfg.Identity().Node
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return
	}
	old := *t.peers.Load()
	next := make(map[ring.NodeID]*peer, len(addrs))
	for id, addr := range addrs {
		if id == self {
			continue
		}
		if p := old[id]; p != nil && p.addr == addr {
			next[id] = p
			continue
		}
		next[id] = newPeer(t, id, addr)
		t.wg.Go(next[id].run)
	}
	t.peers.Store(&next)
	for id, p := range old {
		if next[id] != p {
			p.cancel(errRemoved)
		}
	}
}

// Peers returns the state of every peer, ordered by ID.
func (t *Transport) Peers() []PeerStatus {
	peers := *t.peers.Load()
	list := make([]PeerStatus, 0, len(peers))
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		list = append(list, peers[id].status())
	}
	return list
}

// Peer returns the state of the stream to one peer, and false if the node is none.
func (t *Transport) Peer(id ring.NodeID) (PeerStatus, bool) {
	if p := (*t.peers.Load())[id]; p != nil {
		return p.status(), true
	}
	return PeerStatus{}, false
}

// Flush sends the messages queued by QueueRaft. It writes as much as the sockets take without blocking and leaves the rest to the
// writers.
func (t *Transport) Flush() {
	for _, p := range *t.peers.Load() {
		if s := p.session.Load(); s != nil {
			s.out.flush()
		}
	}
}

// QueueRaft queues a message without waking the stream's writer. Call Flush after the last message of a batch. Messages may be sent before
// that. It never blocks. It returns false if the message was dropped: no connection, full queue, or larger than a frame. A queued message
// may still be lost.
func (t *Transport) QueueRaft(to ring.NodeID, group uint16, m *raftpb.Message) bool {
	it := item{size: wire.EnvelopeOverhead + wire.RaftSize(m), urgent: overtakes(m.GetType()), lazy: true}
	return t.send(to, it, func(dst []byte) []byte {
		return wire.AppendRaftEnvelope(dst, group, m)
	})
}

// overtakes reports whether a message may overtake queued ones. All types without log data may: raft tolerates reordering, and
// heartbeats and votes must not wait for data.
func overtakes(typ raftpb.MessageType) bool {
	return typ != raftpb.MsgApp && typ != raftpb.MsgSnap && typ != raftpb.MsgProp
}

// SendLeaders tells a peer which partitions this node leads. Like a raft message, it may be lost.
func (t *Transport) SendLeaders(to ring.NodeID, leaders []wire.Leader) bool {
	return t.sendLeaders(to, leaders, false)
}

// RepeatLeaders is SendLeaders without a frame of its own: the message waits for another one, for PingInterval at most.
func (t *Transport) RepeatLeaders(to ring.NodeID, leaders []wire.Leader) bool {
	return t.sendLeaders(to, leaders, true)
}

func (t *Transport) sendLeaders(to ring.NodeID, leaders []wire.Leader, rides bool) bool {
	it := item{size: wire.LeadersSize(len(leaders)), urgent: true, rides: rides}
	return t.send(to, it, func(dst []byte) []byte {
		return wire.AppendLeaders(dst, leaders)
	})
}

func (t *Transport) send(to ring.NodeID, it item, encode func([]byte) []byte) bool {
	p := (*t.peers.Load())[to]
	if p == nil {
		return false
	}
	s := p.session.Load()
	if s == nil {
		return false
	}
	_, err := s.out.add(it, encode)
	return err == nil
}

// Call sends a request to another node and waits for the response. The handler gets ctx's deadline. body is copied. The caller owns
// the response, but its buffer may hold other responses too: copy small parts that are kept for long.
//
// Errors: see errors.go. ctx.Err() if ctx ended first; the request may or may not have been handled then.
func (t *Transport) Call(ctx context.Context, to ring.NodeID, method uint8, body []byte) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, callError(to, fmt.Errorf("%w: %w", ErrExpired, err))
	}
	s, err := t.sessionOf(to)
	if err != nil {
		return nil, callError(to, err)
	}
	deadline, _ := ctx.Deadline()
	c, err := s.start(method, deadline, body, false, nil)
	if err != nil {
		return nil, callError(to, err)
	}
	select {
	case <-c.ended:
	case <-ctx.Done():
		if s.remove(c.id) != nil { // no one else finishes the call now
			s.release(c)
			return nil, callError(to, ctx.Err())
		}
		<-c.ended
	}
	resp, err := c.resp, c.err
	s.release(c)
	return s.result(resp, err)
}

// Go is the asynchronous form of Call. It calls done exactly once with the results of Call. done must not block: it may run on the
// stream's reader.
//
// Without a response, the call ends with context.DeadlineExceeded up to PingInterval after deadline. While the stream is
// connecting or its writer is blocked, the call ends with the stream instead. The zero deadline means none.
func (t *Transport) Go(to ring.NodeID, method uint8, deadline time.Time, body []byte, done func(resp []byte, err error)) {
	t.startAsync(to, method, deadline, body, false, done)
}

// GoUrgent is Go for small, latency-critical requests. It writes the request from the calling goroutine if the socket has room,
// and overtakes queued messages.
func (t *Transport) GoUrgent(to ring.NodeID, method uint8, deadline time.Time, body []byte, done func(resp []byte, err error)) {
	t.startAsync(to, method, deadline, body, true, done)
}

func (t *Transport) startAsync(to ring.NodeID, method uint8, deadline time.Time, body []byte, urgent bool, done func([]byte, error)) {
	if err := t.tryStart(to, method, deadline, body, urgent, done); err != nil {
		done(nil, callError(to, err))
		return
	}
}

// tryStart calls done unless it returns an error.
func (t *Transport) tryStart(to ring.NodeID, method uint8, deadline time.Time, body []byte, urgent bool, done func([]byte, error)) error {
	if !deadline.IsZero() && !time.Now().Before(deadline) {
		return fmt.Errorf("%w: %w", ErrExpired, context.DeadlineExceeded)
	}
	s, err := t.sessionOf(to)
	if err != nil {
		return err
	}
	if _, err := s.start(method, deadline, body, urgent, done); err != nil || !urgent {
		return err
	}
	s.out.flush()
	return nil
}

func callError(to ring.NodeID, err error) error { return fmt.Errorf("call node %d: %w", to, err) }

func (t *Transport) sessionOf(to ring.NodeID) (*session, error) {
	if t.ctx.Err() != nil {
		return nil, ErrClosed
	}
	p := (*t.peers.Load())[to]
	if p == nil {
		return nil, fmt.Errorf("%w: not a peer", ErrUnreachable)
	}
	s := p.session.Load()
	if s == nil {
		return nil, fmt.Errorf("%w: no connection", ErrUnreachable)
	}
	return s, nil
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}
