package redis

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/api/redis/session"
	"github.com/ringkv/ringkv/internal/load/budget"
)

// After a failure, commands count as having arrived behind it until the client pauses for pipelineGap. A client that never pauses is waited
// for during maxGaps in all.
const (
	pipelineGap = 5 * time.Millisecond
	maxGaps     = 50 * time.Millisecond
)

// windowGap is the pause after a large burst that shows its end. The rest of a pipeline may wait a round trip for the window of TCP.
// The pause may come on top of the pipeline's deadline, so it covers only round trips of about 100 ms.
const windowGap = 150 * time.Millisecond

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

	pipeline pipeline
	waited   time.Duration // for commands, since the session has halted
	closing  bool          // no further command is read

	ending    atomic.Pointer[ending] // nil until end; set with mu held
	mu        sync.Mutex             // guards the fields below
	idle      bool                   // the goroutine waits for a command
	since     time.Time              // when that began; zero inside a transaction
	idleTimer *time.Timer            // calls endIfIdle; nil without IdleTimeout
	closed    bool                   // the timers are stopped
}

func newConn(p *Port, sock net.Conn) *conn {
	c := &conn{port: p, sock: sock}
	c.client = p.cfg.Open(sock, c.end)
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
	c.in.arrival.accept()
	c.serve()
}

// serve serves the connection until it ends, or another goroutine takes over. All its state is in c.
func (c *conn) serve() {
	for !c.out.failed.Load() {
		e := c.ending.Load()
		draining := e == nil && c.session.Halted() && !c.closing
		switch {
		case e != nil && len(c.in.arrived) == 0 && !c.closing:
			if !c.seekEnd(e) {
				return
			}
		case c.out.isDue(len(c.in.arrived) > 0 || draining, draining):
			if !c.flush(draining) {
				return
			}
			if c.in.hasMore() {
				c.out.failIfReset()
			}
		case len(c.in.arrived) > 0:
			c.execute()
		case c.closing:
			c.close()
			return
		case draining:
			c.drain()
		default:
			c.await()
		}
	}
	c.close()
}

// flush is output.flush. While draining it keeps the last byte: a client with all its replies would send its next pipeline, and that
// would be refused too.
func (c *conn) flush(draining bool) (serving bool) {
	if draining {
		return c.out.flushAllBut(1)
	}
	return c.out.flush()
}

// await waits for the next command, and reads what has arrived.
func (c *conn) await() {
	if c.in.arrival.isStale() { // sending the replies may have taken long
		c.in.catchUp()
	}
	var err error
	if (c.session.InTransaction() || !c.client.ShouldEnd()) && c.beginIdle() {
		err = c.in.await()
	} else {
		c.end()
	}
	if c.endIdle(); c.ending.Load() == nil {
		c.closing = err != nil || !c.read()
	}
}

// drain reads what has arrived behind a failure. The reply to that is not sent before, so that what the client sends after it is executed.
func (c *conn) drain() {
	began := time.Now()
	err := c.in.awaitFor(max(pipelineGap, c.session.HoldTime(), windowGap-time.Since(c.in.heardLarge)))
	if c.waited += min(time.Since(began), pipelineGap); err == nil && c.waited < maxGaps {
		c.closing = !c.read()
		return
	}
	c.waited, c.closing = 0, err != nil && !isTimeout(err)
	if c.ending.Load() == nil { // otherwise the reply is still held back
		c.session.Resume()
		c.in.arrival.renew(time.Now())
	}
}

func (c *conn) execute() {
	defer func() {
		if reason := recover(); reason != nil {
			c.port.cfg.Panicked(reason)
			c.closing, c.in.arrived = true, nil
		}
	}()
	if e := c.ending.Load(); e != nil && !time.Now().Before(e.refuseAt) {
		c.session.Halt(errEnding)
	}
	c.out.expect()
	ctx := c.client.Begin(c.ctx, c.in.starved)
	c.in.starved = 0
	c.in.drop(c.session.Execute(ctx, c.in.arrived))
	if c.session.Halted() && c.port.unready.Load() {
		c.end()
	}
	if c.session.HasQuit() {
		c.closing, c.in.broken = true, nil
		c.in.drop(len(c.in.arrived))
	}
	c.ctx.Claim.Set(c.in.memory + c.session.Memory())
	if len(c.in.arrived) == 0 && !c.closing {
		c.notePipelineEnd()
	}
}

// close sends why the input was not understood, waits until the replies are written, and closes the connection.
func (c *conn) close() {
	c.stopTimers()
	_ = c.sock.SetWriteDeadline(time.Now().Add(c.port.cfg.WriteTimeout))
	c.in.stopPace()
	c.ctx.Claim.Release()
	c.out.wait()
	c.reportHangUp()
	if c.in.broken != nil && !c.out.failed.Load() {
		_, _ = c.sock.Write(resp.Errorf("ERR %v", c.in.broken).Append(nil, resp.RESP2))
	}
	if c.ending.Load() != nil {
		c.linger()
	}
	_ = c.sock.Close()
	c.cancel()
	c.port.remove(c)
	c.client.Release()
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
		c.endLocked(endTime)
	} else if !c.closed {
		c.idleTimer.Reset(left)
	}
}

func (c *conn) stopTimers() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	if c.idleTimer != nil {
		c.idleTimer.Stop()
	}
	if e := c.ending.Load(); e != nil {
		e.cut.Stop()
	}
}

// beginIdle reports false if the connection is ending.
func (c *conn) beginIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idle = c.ending.Load() == nil; c.idle && !c.session.InTransaction() {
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
	if c.ending.Load() != nil {
		return time.Time{}
	}
	return c.since
}
