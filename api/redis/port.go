// Package redis is the Redis port of a node: it accepts connections, reads their commands and writes their replies, within the node's
// memory. Access control, limits of connections, metrics and the store come from package server, so they are those of HTTP. DESIGN.md
// describes the packages below it.
package redis

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api/redis/catalog"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/session"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/routine"
)

// DefaultPipelineDeadline lets the replies reach a client before the timeout of go-redis, which is 3 s before its version 9.22.
const DefaultPipelineDeadline = 2500 * time.Millisecond

// Config configures a Port. All fields are required.
type Config struct {
	Cluster keyspace.Cluster
	Peers   catalog.Peers
	Memory  *budget.Pool
	// Open returns the client of a new connection. The port calls its Release once. Later, any goroutine may call end, which has
	// the connection close at the end of a pipeline.
	Open func(sock net.Conn, end func()) Client
	// Ready returns nil if a balancer should send clients to the node.
	Ready func(context.Context) error
	// Panicked is called with the reason of a panic in a command. The connection is then closed.
	Panicked func(reason any)
	// Flush allows FLUSHDB.
	Flush bool
	// PipelineDeadline is the time from the arrival of a pipeline to its last reply, if executing it twice would do harm.
	PipelineDeadline time.Duration
	// HandshakeTimeout limits the handshake of TLS, and WriteTimeout the last replies of a connection.
	HandshakeTimeout, WriteTimeout time.Duration
	// IdleTimeout ends a connection without commands and replies, unless MULTI or WATCH is open: its client might go on without them.
	// 0 means never.
	IdleTimeout time.Duration
}

// Client is a connection as the node knows it.
type Client interface {
	session.Client
	// Begin returns the context for the next call of Session.Execute, whose arguments have waited so long for their memory.
	Begin(ctx context.Context, starved time.Duration) context.Context
	// Trace returns a new request of the connection's present sender.
	Trace(ctx context.Context) *traffic.Request
	// LacksCredential reports whether the connection needs a credential and has no valid one.
	LacksCredential() bool
	// IsStranger reports whether it needs one and has never had one. After its token has ended, a connection keeps the limits of a
	// client: those of a stranger would cut off its last pipeline.
	IsStranger() bool
	// ShouldEnd reports whether the connection should end after its replies.
	ShouldEnd() bool
	// ReadWouldBlock reports whether the socket has no unread bytes, and WriteWouldBlock whether it has no room. Any goroutine may call them.
	ReadWouldBlock() bool
	WriteWouldBlock() bool
	// IsReset reports whether the client's host has reset the connection. No write may be running.
	IsReset() bool
	// HasUnacknowledged reports whether the client's host has yet to acknowledge bytes that were written.
	HasUnacknowledged() bool
	// LastAwake returns since when input may have been waiting, if a read has returned it now. That is now, unless the process has just
	// stalled.
	LastAwake() time.Time
	// HungUp reports that the connection ends with unread replies, after so many writes of its last pipeline were executed.
	HungUp(writes int)
	// Cut closes the socket, without a last message of TLS. It does not block, and any goroutine may call it.
	Cut()
	// Release is called when the last goroutine of the connection ends.
	Release()
}

// Port serves the Redis protocol. It is safe for concurrent use.
type Port struct {
	cfg      Config
	ctx      context.Context //nolint:containedctx // of all commands
	catalog  *catalog.Catalog
	commands *session.Commands
	serving  sync.WaitGroup // calls of Serve
	unready  atomic.Bool    // for maxUnready or longer

	mu        sync.Mutex // guards the fields below
	listeners []net.Listener
	conns     map[*conn]struct{}
	stopped   bool
}

// New returns a Port. The end of ctx cancels its commands.
func New(ctx context.Context, cfg Config) *Port {
	p := &Port{cfg: cfg, ctx: ctx, catalog: catalog.New(cfg.Peers, cfg.Memory), conns: make(map[*conn]struct{})}
	p.commands = session.NewCommands(keyspace.New(keyspace.NewStore(cfg.Cluster)), p.catalog, cfg.Flush)
	return p
}

// Answer answers what another node asks by catalog.Peers.AskPort.
func (p *Port) Answer(question []byte) []byte { return p.catalog.Answer(question) }

// acceptPause is the wait after an error of Accept, such as a lack of files.
const acceptPause = 50 * time.Millisecond

// Serve serves the connections of l until Stop, and closes l. After Stop it returns nil.
func (p *Port) Serve(l net.Listener) error {
	if !p.unlessStopped(func() { p.listeners = append(p.listeners, l); p.serving.Add(1) }) {
		return l.Close()
	}
	defer p.serving.Done()
	defer routine.Start(p.ctx, p.followReadiness)()
	for {
		sock, err := l.Accept()
		switch {
		case err == nil:
			p.start(sock)
		case !p.unlessStopped(func() {}):
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		default:
			time.Sleep(acceptPause)
		}
	}
}

// unlessStopped calls change with mu held, unless the port has stopped. It reports whether it has called it.
func (p *Port) unlessStopped(change func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.stopped {
		change()
	}
	return !p.stopped
}

func (p *Port) start(sock net.Conn) {
	c := newConn(p, sock)
	if !p.unlessStopped(func() { p.conns[c] = struct{}{} }) {
		c.end()
	}
	go c.open()
}

func (p *Port) remove(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, c)
}

// endAll has every connection end within d. mu is held.
func (p *Port) endAll(d time.Duration) {
	for c := range p.conns {
		c.endWithin(d)
	}
}

// Stop closes the listeners, and has every connection end before the deadline of ctx. Stop does not wait for that, but Config.Open is not
// called after it.
func (p *Port) Stop(ctx context.Context) {
	left := endTime
	if deadline, ok := ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	p.mu.Lock()
	listeners := p.listeners
	p.stopped, p.listeners = true, nil
	p.endAll(left)
	p.mu.Unlock()
	for _, l := range listeners {
		_ = l.Close()
	}
	p.serving.Wait()
}

// Close gives back the memory of scripts and cursors. All connections must have ended.
func (p *Port) Close() {
	p.catalog.Clear()
}

// minIdle is how long a connection must have been idle before it makes room for another.
const minIdle = time.Second

// EndLongestIdle ends the connection that has been idle longest and that isClient accepts. It reports whether there was one.
func (p *Port) EndLongestIdle(isClient func(net.Conn) bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	var longest *conn
	before := time.Now().Add(-minIdle)
	for c := range p.conns {
		if since := c.idleSince(); !since.IsZero() && since.Before(before) && isClient(c.sock) {
			longest, before = c, since
		}
	}
	if longest != nil {
		longest.end()
	}
	return longest != nil
}
