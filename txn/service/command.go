package service

import (
	"context"
	"errors"
	"sync"

	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/txn"
)

// pendingCommand is a command that was sent to a group, with its reply.
type pendingCommand struct {
	task    *task
	command txn.Command
	reply   txn.Reply
}

// send sends a command without waiting for the reply. The caller holds t.mu.
func (t *task) send(s *txn.Command) {
	c := &pendingCommand{task: t, command: *s}
	c.command.Txn.Watermark = t.s.watermarkFor(s.Txn.ID, s.To)
	conn := c.conn()
	if t.s.isUnavailable(s.To) && !t.asksForClient(s) || conn != nil && conn.MayBeAbandoned() {
		t.s.spawn(func(ctx context.Context) { c.retry(ctx, true) })
		return
	}
	t.s.cfg.Groups.BeginTransact(s.To, c.encode(), s.Deadline, c.firstTryDone)
}

// conn returns the connection of the client if c would begin a write of it, and otherwise nil.
func (c *pendingCommand) conn() traffic.Conn {
	if c.task.conn == nil || c.command.Kind != command.KindPrepare && c.command.Kind != command.KindSingle {
		return nil
	}
	return untilBegun{c.task}
}

// untilBegun is the connection of a transaction's client, whose close counts only until the transaction has begun.
type untilBegun struct{ t *task }

func (u untilBegun) IsAbandoned() bool    { return !u.t.begun.Load() && u.t.conn.IsAbandoned() }
func (u untilBegun) MayBeAbandoned() bool { return !u.t.begun.Load() && u.t.conn.MayBeAbandoned() }

// asksForClient reports whether s asks for an outcome that a client may still await. Such a command does not wait for the probe of an
// unavailable group. Often the group is healthy, and only this transaction's prepare has timed out there. The probe would then add up to
// three round trips, and the client may have time for only the two of the command.
func (t *task) asksForClient(s *txn.Command) bool {
	return s.Kind == command.KindRefuse && t.s.sched.Now().Before(t.answerBy)
}

func (c *pendingCommand) encode() []byte {
	return command.TxnCommand(c.command.Kind, &c.command.Txn)
}

func (c *pendingCommand) firstTryDone(res command.Result, err error) {
	s := c.task.s
	notProposed := err != nil && s.cfg.Groups.NotProposed(err)
	c.task.request.Used(traffic.Keys{Examined: int(res.Examined)})
	if res.Waited {
		c.task.request.Waited(traffic.Lock)
	} else if err != nil && !notProposed {
		c.task.request.Waited(traffic.Leader)
	}
	if err == nil && res.Txn != nil {
		c.replied(res.Txn)
		return
	}
	s.spawn(func(ctx context.Context) { c.retry(ctx, notProposed) })
}

func (c *pendingCommand) replied(r *command.TxnReply) {
	c.task.begun.Store(true)
	c.reply = txn.Reply{From: c.command.To, Command: c.command.ID, Reply: r}
	c.task.s.replies.add(c)
}

// retry sends the command once more, and waits for the group's leader until the command's deadline. notProposed is set if the
// first try certainly did not reach the log, or there was none.
func (c *pendingCommand) retry(ctx context.Context, notProposed bool) {
	s := c.task.s
	var conn traffic.Conn
	if notProposed {
		conn = c.conn()
	}
	ctx, cancel := s.sched.WithDeadline(traffic.WithConn(c.task.request.Attach(ctx), conn), c.command.Deadline)
	defer cancel()
	groups := s.cfg.Groups
	if !s.awaitAvailable(ctx, c.command.To) {
		c.task.step(txn.Failed{From: c.command.To, Command: c.command.ID, NotProposed: notProposed})
		return
	}
	res, err := groups.Transact(ctx, c.command.To, c.encode())
	if err == nil && res.Txn != nil {
		c.replied(res.Txn)
		return
	}
	if errors.Is(err, traffic.ErrAbandoned) {
		c.task.step(txn.Failed{From: c.command.To, Command: c.command.ID, NotProposed: true, Withdrawn: traffic.ErrAbandoned})
		return
	}
	if errors.Is(err, engine.ErrCorrupt) {
		c.task.metDamage.Store(true)
	} else if ctx.Err() != nil {
		s.markUnavailable(c.command.To)
	}
	c.task.step(txn.Failed{From: c.command.To, Command: c.command.ID, NotProposed: notProposed && err != nil && groups.NotProposed(err)})
}

// replyQueue has the replies that were not passed to their tasks yet. They come from goroutines that must not block: a node's
// worker, the reader of a connection. Its length is bounded by the number of pending commands, and so by Config.MaxRunning.
type replyQueue struct {
	notEmpty chan struct{} // capacity 1

	mu       sync.Mutex // guards commands
	commands []*pendingCommand
}

func (q *replyQueue) add(c *pendingCommand) {
	q.mu.Lock()
	q.commands = append(q.commands, c)
	q.mu.Unlock()
	select {
	case q.notEmpty <- struct{}{}:
	default:
	}
}

// deliverReplies passes replies to their tasks until the service stops.
func (s *Service) deliverReplies(ctx context.Context) {
	var batch []*pendingCommand
	for s.sched.Wait(s.replies.notEmpty, ctx.Done(), nil) == 0 {
		s.replies.mu.Lock()
		batch, s.replies.commands = s.replies.commands, batch[:0]
		s.replies.mu.Unlock()
		for _, c := range batch {
			s.watermarkApplied(c.command.Txn.ID, c.command.To, c.command.Txn.Watermark)
			c.task.step(&c.reply)
		}
		clear(batch)
	}
}
