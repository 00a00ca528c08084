package transport_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/ring"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// network connects transports in memory, so that tests can run in a synctest bubble. Tests can drop and stall writes and cut
// connections.
type network struct {
	mu        sync.Mutex
	listeners map[string]*memListener
	links     []*link
	dials     int
}

// newNetwork must be called in virtual time.
func newNetwork() *network {
	synctest.Wait() // panics outside a bubble
	return &network{listeners: make(map[string]*memListener)}
}

// link is one connection. forward is the dialer's end, backward the acceptor's.
type link struct {
	addr              string
	forward, backward *pipeEnd
}

// cut closes both ends.
func (l *link) cut() {
	_ = l.forward.Close()
	_ = l.backward.Close()
}

// pipeEnd is one end of a link. Faults apply to what is written to it.
type pipeEnd struct {
	net.Conn
	drop   atomic.Bool // discard writes
	mu     sync.Mutex
	hold   chan struct{} // if not nil, writes wait until it is closed
	once   sync.Once
	closed chan struct{}
}

func newPipeEnd(conn net.Conn) *pipeEnd {
	return &pipeEnd{Conn: conn, closed: make(chan struct{})}
}

// Close also ends stalled writes, like closing a socket.
func (e *pipeEnd) Close() error {
	e.once.Do(func() { close(e.closed) })
	return e.Conn.Close()
}

func (e *pipeEnd) Write(p []byte) (int, error) {
	e.mu.Lock()
	hold := e.hold
	e.mu.Unlock()
	if hold != nil {
		select {
		case <-hold:
		case <-e.closed:
			return 0, net.ErrClosed
		}
	}
	if e.drop.Load() {
		return len(p), nil
	}
	return e.Conn.Write(p)
}

// stall makes writes wait until the returned function is called.
func (e *pipeEnd) stall() (resume func()) {
	hold := make(chan struct{})
	e.mu.Lock()
	e.hold = hold
	e.mu.Unlock()
	return func() {
		e.mu.Lock()
		e.hold = nil
		e.mu.Unlock()
		close(hold)
	}
}

type memListener struct {
	addr  string
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

func (l *memListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *memListener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}

func (l *memListener) Addr() net.Addr { return memAddr(l.addr) }

type memAddr string

func (memAddr) Network() string  { return "mem" }
func (a memAddr) String() string { return string(a) }

func (n *network) listen(addr string) net.Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := &memListener{addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
	n.listeners[addr] = l
	return l
}

func (n *network) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	addr = strings.TrimSuffix(addr, ":80") // http.Client adds it
	n.mu.Lock()
	n.dials++
	l := n.listeners[addr]
	n.mu.Unlock()
	if l == nil {
		return nil, errors.New("connection refused")
	}
	a, b := net.Pipe()
	lk := &link{addr: addr, forward: newPipeEnd(a), backward: newPipeEnd(b)}
	select {
	case l.conns <- lk.backward:
	case <-l.done:
		return nil, errors.New("connection refused")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	n.mu.Lock()
	n.links = append(n.links, lk)
	n.mu.Unlock()
	return lk.forward, nil
}

// latest returns the newest link to addr.
func (n *network) latest(t *testing.T, addr string) *link {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := len(n.links) - 1; i >= 0; i-- {
		if n.links[i].addr == addr {
			return n.links[i]
		}
	}
	t.Fatalf("no connection to %s", addr)
	return nil
}

func (n *network) dialCount() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dials
}

// handlerFunc is a Handler.
type handlerFunc func(ctx context.Context, from ring.NodeID, method uint8, body []byte) (uint8, []byte)

func (f handlerFunc) HandleRequest(ctx context.Context, from ring.NodeID, method uint8, body []byte) (uint8, []byte) {
	return f(ctx, from, method, body)
}

// echo responds with the body.
func echo(_ context.Context, _ ring.NodeID, _ uint8, body []byte) (uint8, []byte) {
	return transport.StatusOK, body
}

// node is a transport under test and what it received.
type node struct {
	*transport.Transport
	log *logRecorder

	mu      sync.Mutex
	batches [][]wire.RaftMessage
	leaders [][]wire.Leader
	peers   []bool // arguments of OnPeer
}

func (n *node) onRaft(_ ring.NodeID, batch []wire.RaftMessage) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.batches = append(n.batches, batch)
}

func (n *node) onPeer(_ ring.NodeID, connected bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.peers = append(n.peers, connected)
}

func (n *node) received() [][]wire.RaftMessage {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.batches
}

// config returns the Config of a node in the network.
func (n *network) config(id ring.NodeID, addr string) transport.Config {
	return transport.Config{
		Identity: func() transport.Identity { return transport.Identity{Cluster: "c1", Node: id} },
		Listener: n.listen(addr),
		Dial:     n.dial,
		Handler:  handlerFunc(echo),
	}
}

// testnetConfig returns the Config of a node in the network of package testnet. Unlike those of network, its connections have
// buffers, which TLS alerts and nonblocking writes need.
func testnetConfig(t testing.TB, id ring.NodeID) transport.Config {
	t.Helper()
	return transport.Config{
		Identity: func() transport.Identity { return transport.Identity{Cluster: "c1", Node: id} },
		Listener: testnet.Listen(t),
		Dial:     testnet.Dialer(t),
		Handler:  handlerFunc(echo),
	}
}

// tcpConfig is testnetConfig for a test that has called testnet.Real. The node uses the default dialer, and its timeouts outlast a
// pause of the process.
func tcpConfig(t testing.TB, id ring.NodeID) transport.Config {
	t.Helper()
	cfg := testnetConfig(t, id)
	cfg.Dial = nil
	cfg.DialTimeout = time.Minute
	cfg.ReadTimeout = time.Minute
	return cfg
}

func start(t *testing.T, cfg transport.Config) *node {
	t.Helper()
	n := &node{log: &logRecorder{}}
	if cfg.OnRaft == nil {
		cfg.OnRaft = n.onRaft
	}
	cfg.OnLeaders = func(_ ring.NodeID, l []wire.Leader) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.leaders = append(n.leaders, l)
	}
	if cfg.OnPeer == nil {
		cfg.OnPeer = n.onPeer
	}
	cfg.Logger = slog.New(slog.NewTextHandler(n.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	var err error
	if n.Transport, err = transport.New(cfg); err != nil {
		t.Fatal(err)
	}
	n.Start()
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return n
}

// pair starts two nodes, of which the first dials the second.
func pair(t *testing.T, net *network, change func(a, b *transport.Config)) (a, b *node) {
	t.Helper()
	cfgA, cfgB := net.config(1, "a"), net.config(2, "b")
	if change != nil {
		change(&cfgA, &cfgB)
	}
	a, b = start(t, cfgA), start(t, cfgB)
	a.SetPeers(map[ring.NodeID]string{1: "a", 2: "b"})
	return a, b
}

// logRecorder records log lines.
type logRecorder struct {
	mu    sync.Mutex
	lines []string
}

func (l *logRecorder) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(p))
	return len(p), nil
}

func (l *logRecorder) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines
}

var _ io.Writer = (*logRecorder)(nil)

// waitForEnd responds when its context ends.
func waitForEnd(ctx context.Context, _ ring.NodeID, _ uint8, _ []byte) (uint8, []byte) {
	<-ctx.Done()
	return transport.StatusOK, nil
}
