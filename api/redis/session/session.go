// Package session executes the commands of one connection to the Redis port, in their order. It finds each command, has its rights
// checked, and keeps the state of MULTI, WATCH, SELECT and HELLO. It reads and writes no socket.
package session

import (
	"cmp"
	"context"
	"time"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

// Client is a connection as the node's access control and metrics know it. The errors of its methods match the sentinels of package api.
type Client interface {
	// Login makes password the credential of the connection, if it is valid.
	Login(ctx context.Context, password string) error
	// Admit returns nil if the connection may run commands now. The methods below may be called only after that.
	Admit(ctx context.Context) error
	// MayRead and MayWrite check the right to a key.
	MayRead(key []byte) error
	MayWrite(key []byte) error
	// Prefixes returns the prefixes of the keys that the connection may read, and of those that it may write.
	Prefixes() (read, write []string)
	// SetName gives the connection a name for operators, or none if name is empty. It has only visible ASCII characters.
	SetName(name []byte)
	// Finished counts and audits n commands with the same report.
	Finished(r Report, n int)
}

// Report describes a command that has its reply.
type Report struct {
	Command  string // in lower case; "unknown" for all that the port does not have
	UsedKeys bool
	Writes   bool
	Audited  bool // an operator wants to know who has sent it
	IsError  bool
	Err      *keyspace.Error // nil unless the port has refused the command, or has failed
	Took     time.Duration
}

// Session is the state of one connection. One goroutine at a time may use it.
type Session struct {
	*Commands

	client Client
	send   func(resp.Value, resp.Version)
	id     int64

	database     keyformat.RedisDatabase
	selectFailed bool // see selectDB

	version   resp.Version
	quit      bool  // the connection is to end
	halted    error // see Halt
	explained bool  // a reply has told the client why the session is halted
	singly    int   // so many of the next commands are not merged
	window    int   // the most units that the next merge looks at
	multi     *multi
	watches   keyspace.Watches
	watchErr  error // a WATCH has failed, so the next EXEC does

	bulkUntil time.Time // see bulkPipeline
	pipeline  pipeline
	hold      hold
	step      stepState
	writes    int // see Writes
}

// stepState belongs to the running call of Execute.
type stepState struct {
	began   time.Time
	entered bool               // the node has admitted it
	cancel  context.CancelFunc // of the deadline that an unrepeatable command has set; may be nil
}

// NewSession returns the session of a new connection. send gets each reply.
func (c *Commands) NewSession(client Client, send func(resp.Value, resp.Version)) *Session {
	return &Session{Commands: c, client: client, send: send, id: c.sessions.Add(1), version: resp.RESP2, window: keyspace.MaxShared}
}

// Writes returns how many commands, transactions and scripts have written, or may have.
func (s *Session) Writes() int { return s.writes }

// HasQuit reports whether the client has asked to end the connection.
func (s *Session) HasQuit() bool { return s.quit }

// InMulti reports whether MULTI is open.
func (s *Session) InMulti() bool { return s.multi != nil }

// InTransaction reports whether MULTI or WATCH has begun something that a new connection would lack.
func (s *Session) InTransaction() bool { return s.multi != nil || s.watches.Memory() > 0 }

// Memory returns the bytes that the session keeps of executed commands.
func (s *Session) Memory() int64 {
	if s.multi != nil {
		return s.multi.memory + s.watches.Memory()
	}
	return s.watches.Memory()
}

// Execute executes the first of the commands that have arrived, perhaps together with some behind it, and sends their replies. It returns
// how many it has executed. It takes memory from the claim of ctx; the caller gives that back. SetDeadline must have been called.
func (s *Session) Execute(ctx context.Context, arrived []resp.Command) int {
	if s.explained {
		if n := s.refuseBehind(arrived); n > 0 {
			return n
		}
	}
	began := time.Now()
	deadline := began.Add(keyspace.Timeout)
	switch {
	case s.halted != nil:
	case !s.pipeline.allows(began, false):
		s.halted = errLate
	default:
		deadline = s.pipeline.endOfStep(began, false)
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	s.step = stepState{began: began}
	defer s.endStep(traffic.Of(ctx))
	return s.execute(ctx, arrived, began)
}

// endStep gives back what the step holds.
func (s *Session) endStep(request *traffic.Request) {
	request.End() // before the context ends, which would mean that the client has left
	if s.step.cancel != nil {
		s.step.cancel()
	}
}

func (s *Session) execute(ctx context.Context, arrived []resp.Command, began time.Time) int {
	if s.singly > 0 {
		s.singly--
	} else if n := s.merge(ctx, arrived, began); n > 0 {
		return n
	}
	c, err := s.find(&arrived[0], s.selected(), s.multi == nil)
	queued := s.queues(&c)
	var reply resp.Value
	if err == nil {
		err = s.permit(ctx, &c)
	}
	if err == nil && c.usesKeys && !queued {
		unrepeatable := s.isUnrepeatable(&c)
		ctx, err = s.enter(ctx, arrived[:1], unrepeatable)
		s.pipeline.bound = s.pipeline.bound || unrepeatable && err == nil
	}
	switch {
	case err != nil:
		reply, err = s.refuse(ctx, &c, err)
	case queued:
		reply, err = s.queue(ctx, &c)
	default:
		reply, err = c.run(s, ctx, &c)
	}
	s.finish(&c, reply, err, !queued, began)
	return 1
}

// finish sends the reply of a command, or its error.
func (s *Session) finish(c *call, reply resp.Value, err error, ran bool, began time.Time) {
	r := c.report(ran)
	r.Took = time.Since(began)
	if err != nil {
		r.Err = keyspace.AsError(err, false)
		reply = r.Err.Reply()
		if r.Err.IsFailure() {
			s.halted = cmp.Or(s.halted, errBehindFailure)
			s.explained = true
		}
	}
	r.IsError = reply.IsError()
	s.client.Finished(r, 1)
	s.send(reply, s.version)
}

// report returns what is known of a command before its reply. ran is false if it is only queued.
func (c *call) report(ran bool) Report {
	return Report{Command: c.name, UsedKeys: ran && c.usesKeys, Writes: c.writes(), Audited: c.audited}
}

// permit returns an error if the session may not run or queue a command.
func (s *Session) permit(ctx context.Context, c *call) error {
	if c.usesKeys && s.halted != nil {
		return s.halted
	}
	if !c.forStrangers {
		if err := s.client.Admit(ctx); err != nil {
			return err
		}
	}
	switch {
	case s.multi != nil && c.inMulti == notAllowed:
		return keyspace.Refusal("'%s' is not allowed inside a transaction", c.name)
	case !c.usesKeys, c.executes:
		return nil
	case s.selectFailed:
		return errSelectFailed
	case c.copied > 0:
		if err := keyspace.AwaitMemory(ctx, c.copied, 0); err != nil {
			return err
		}
	}
	return s.permitKeys(c)
}
