package redis

import (
	"io"
	"time"

	"github.com/ringkv/ringkv/api/redis/keyspace"
)

const (
	// endTime is how long a connection has to end, unless a stop gives it another time.
	endTime = 12 * time.Second
	// pauseWait is how long an ending connection waits for a pause of its client. One that many callers share may never have one.
	pauseWait = 250 * time.Millisecond
	// lingerTime is how long the last replies have to leave the socket.
	lingerTime = time.Second
)

var errEnding = keyspace.Abort("the node closes this connection: connect again, or use another node")

// ending is the schedule of a connection that is to close. Whatever the reason, the connection serves until a pipeline ends, because a
// client sends a whole pipeline again if a reply is missing.
type ending struct {
	began    time.Time
	refuseAt time.Time   // from then on, commands on keys get errEnding
	closeAt  time.Time   // from then on, no command is read
	cut      *time.Timer // for a client that stalls within a command
	emptied  bool        // no input was pending behind the last commands that were read
}

// end has the connection close at the end of a pipeline. Any goroutine may call it.
func (c *conn) end() { c.endWithin(endTime) }

func (c *conn) endWithin(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endLocked(d)
}

func (c *conn) endLocked(d time.Duration) {
	if c.closed || c.ending.Load() != nil {
		return
	}
	now := time.Now()
	// Of 12 s, 8 are for executing, 3 for the last commit and the refusals, and 1 for lingering.
	c.ending.Store(&ending{began: now, refuseAt: now.Add(d - d/3), closeAt: now.Add(d - d/12), cut: time.AfterFunc(d, c.client.Cut)})
	if c.idle {
		_ = c.sock.SetReadDeadline(now)
	}
}

// seekEnd reads further commands of an ending connection, or finds that its pipeline has ended. It holds the last reply back meanwhile.
// So a client that waits for its replies is silent, and does not begin another pipeline. The result is that of output.flush.
func (c *conn) seekEnd(e *ending) (serving bool) {
	now := time.Now()
	var err error
	switch awaitsExec := c.awaitsExec() && now.Before(e.refuseAt); {
	case awaitsExec && len(c.out.gathered) > 0:
		return c.out.flush()
	case awaitsExec:
		if err = c.in.awaitFor(e.refuseAt.Sub(now)); isTimeout(err) {
			return true
		}
	case e.emptied || !now.Before(e.closeAt):
		c.closing = true
		return true
	case len(c.out.gathered) >= flushBytes: // the pool does not count gathered replies
		return c.out.flushAllBut(1)
	default:
		err = c.in.awaitFor(min(max(c.in.burstWait(), pipelineGap), e.closeAt.Sub(now)))
	}
	if err == nil && len(c.out.gathered) > 0 && !c.in.reader.Ready() { // the rest of the command may take long
		return c.out.flush()
	}
	c.closing = err != nil || !c.read()
	e.emptied = time.Since(e.began) >= pauseWait && c.in.burstWait() <= 0 && !c.in.isPending()
	return true
}

// awaitsExec reports whether a transaction is open. That includes WATCH, because some clients would connect again and go on without it.
// But a client without a token cannot even send UNWATCH.
func (c *conn) awaitsExec() bool {
	return c.session.InMulti() || c.session.InTransaction() && !c.client.LacksCredential()
}

// linger ends the stream to the client, and drops its input until it closes too. A closed socket answers input with a reset, which
// destroys the replies that are still on their way.
func (c *conn) linger() {
	left := lingerTime - c.out.quietFor()
	if half, ok := c.sock.(interface{ CloseWrite() error }); ok && left > 0 && half.CloseWrite() == nil {
		_ = c.sock.SetReadDeadline(time.Now().Add(left))
		_, _ = io.Copy(io.Discard, c.sock)
	}
}
