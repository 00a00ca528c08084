package redis

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api/internal/redis/keyspace"
	"github.com/ringkv/ringkv/api/internal/redis/resp"
	"github.com/ringkv/ringkv/api/internal/redis/session"
	"github.com/ringkv/ringkv/internal/budget"
)

// After a failure, commands count as having arrived behind it until the client pauses for pipelineGap. A client that never pauses is waited
// for during maxGaps in all.
const (
	pipelineGap = 5 * time.Millisecond
	maxGaps     = 50 * time.Millisecond
)

var errEnding = keyspace.Abort("the node closes this connection: connect again, or use another node")

// conn is a connection. One goroutine at a time serves it: it reads commands, executes them, and writes their replies. If a write blocks,
// that goroutine stays with the replies and a new one goes on serving.
type conn struct {
	port    *Port
	sock    net.Conn
	client  Client
	session *session.Session
	ctx     *budget.Context // its claim has the arguments, the session and the running command
	cancel  context.CancelFunc
	in      input
	out     output
	waited  time.Duration // for commands, since the session has halted
	closing bool          // no further command is read

	ending    atomic.Bool // set with mu held
	mu        sync.Mutex  // guards the fields below
	idle      bool        // the goroutine waits for a command
	since     time.Time   // when that began; zero inside a transaction
	idleTimer *time.Timer // calls endIfIdle; nil without IdleTimeout, and once the connection is closed
}

func newConn(p *Port, sock net.Conn) *conn {
	c := &conn{port: p, sock: sock, client: p.cfg.Open(sock)}
	ctx, cancel := context.WithCancel(p.ctx)
	c.ctx, c.cancel = budget.NewContext(ctx, p.cfg.Memory), cancel
	c.in.init(c.ctx, sock, c.client)
	c.out.init(p.cfg.Memory, sock, c.client, c.serve)
	c.session = p.commands.NewSession(c.client, c.out.add)
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.cfg.IdleTimeout > 0 {
		c.idleTimer = time.AfterFunc(p.cfg.IdleTimeout, c.endIfIdle)
	}
	return c
}

func (c *conn) open() {
	if secured, ok := c.sock.(*tls.Conn); ok {
		ctx, cancel := context.WithTimeout(c.ctx, c.port.cfg.HandshakeTimeout)
		c.closing = secured.HandshakeContext(ctx) != nil
		cancel()
	}
	c.serve()
}

// serve serves the connection until it ends, or another goroutine takes over. All its state is in c.
func (c *conn) serve() {
	for !c.out.failed.Load() {
		busy := len(c.in.arrived) > 0 || c.session.Halted() && !c.closing
		switch {
		case c.out.isDue(busy, c.session.Halted()):
			if !c.out.flush() {
				return
			}
		case len(c.in.arrived) > 0:
			c.execute()
		case c.closing:
			c.close()
			return
		case c.session.Halted():
			c.drain()
		default:
			c.await()
		}
	}
	c.close()
}

// await waits for the next command, and reads what has arrived.
func (c *conn) await() {
	var err error
	if (c.session.InTransaction() || !c.client.ShouldEnd()) && c.beginIdle() {
		err = c.in.await()
	} else {
		c.end()
	}
	switch c.endIdle(); {
	case c.ending.Load():
		c.session.Halt(errEnding)
	case err != nil:
		c.closing = true
	default:
		c.closing = !c.in.read()
	}
}

// drain reads what has arrived behind a failure. The reply to that is not sent before, so that what the client sends after it is executed.
func (c *conn) drain() {
	began := time.Now()
	err := os.ErrDeadlineExceeded
	// It looks twice: if a busy machine lets the deadline pass first, a read fails although bytes have arrived.
	for i := 0; i < 2 && errors.Is(err, os.ErrDeadlineExceeded); i++ {
		_ = c.sock.SetReadDeadline(time.Now().Add(pipelineGap / 2))
		err = c.in.await()
	}
	_ = c.sock.SetReadDeadline(time.Time{})
	if c.waited += min(time.Since(began), pipelineGap); err == nil && c.waited < maxGaps {
		c.closing = !c.in.read()
		return
	}
	c.waited, c.closing = 0, c.ending.Load() || err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
	c.session.Resume()
}

func (c *conn) execute() {
	defer func() {
		if reason := recover(); reason != nil {
			c.port.cfg.Panicked(reason)
			c.closing, c.in.arrived = true, nil
		}
	}()
	if c.ending.Load() {
		c.session.Halt(errEnding)
	}
	c.out.expect()
	c.in.drop(c.session.Execute(c.ctx, c.in.arrived))
	if c.session.HasQuit() {
		c.closing, c.in.broken = true, nil
		c.in.drop(len(c.in.arrived))
	}
	c.ctx.Claim.Set(c.in.memory + c.session.Memory())
}

// close sends why the input was not understood, waits until the replies are written, and closes the connection.
func (c *conn) close() {
	_ = c.sock.SetWriteDeadline(time.Now().Add(c.port.cfg.WriteTimeout))
	c.in.stopPace()
	c.ctx.Claim.Release()
	if c.out.wait(); c.in.broken != nil && !c.out.failed.Load() {
		_, _ = c.sock.Write(resp.Errorf("ERR %v", c.in.broken).Append(nil, resp.RESP2))
	}
	_ = c.sock.Close()
	c.stopIdleTimer()
	c.cancel()
	c.port.remove(c)
	c.client.Release()
}

// end has the connection end after the commands that have arrived.
func (c *conn) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endLocked()
}

func (c *conn) endLocked() {
	if c.ending.Store(true); c.idle {
		_ = c.sock.SetReadDeadline(time.Now())
	}
}

// endIfIdle ends the connection if it has been idle for IdleTimeout. Otherwise it sets the timer again, so commands need not.
func (c *conn) endIfIdle() {
	quiet := c.out.quietFor()
	c.mu.Lock()
	defer c.mu.Unlock()
	left := c.port.cfg.IdleTimeout
	if !c.since.IsZero() {
		left -= min(time.Since(c.since), quiet)
	}
	if left <= 0 {
		c.endLocked()
	} else if c.idleTimer != nil {
		c.idleTimer.Reset(left)
	}
}

func (c *conn) stopIdleTimer() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idleTimer != nil {
		c.idleTimer.Stop()
		c.idleTimer = nil
	}
}

// beginIdle reports false if the connection is ending.
func (c *conn) beginIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idle = !c.ending.Load(); c.idle && !c.session.InTransaction() {
		c.since = time.Now()
	}
	return c.idle
}

func (c *conn) endIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle, c.since = false, time.Time{}
}

// idleSince returns the zero time if the connection is in use, or ending.
func (c *conn) idleSince() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ending.Load() {
		return time.Time{}
	}
	return c.since
}
