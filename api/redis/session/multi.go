package session

import (
	"cmp"
	"context"
	"errors"

	"github.com/ringkv/ringkv/api/redis/command"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/keyformat"
)

const (
	// maxQueued limits the commands of a transaction.
	maxQueued = 100_000
	// queuedMemory is what a queued command takes beside its arguments, with its step and its reply.
	queuedMemory = 384
)

var (
	replyQueued = resp.Simple("QUEUED") //nolint:gochecknoglobals // constant
	errLongTxn  = keyspace.Refusal("a transaction may have at most %d commands and %d bytes", maxQueued, keyspace.MaxBytes)
	errDirty    = &keyspace.Error{Code: keyspace.Discarded, Reason: "Transaction discarded because of previous errors."}
)

// multi is a transaction between MULTI and EXEC.
type multi struct {
	calls  []call
	bytes  int
	memory int64
	failed error // the reply to EXEC, since a command was not queued

	database keyformat.RedisDatabase // of the next command, and of the session after EXEC
}

// queues reports whether a command waits for EXEC.
func (s *Session) queues(c *call) bool { return s.multi != nil && c.inMulti != runsAtOnce }

func (s *Session) queue(ctx context.Context, c *call) (resp.Value, error) {
	if c.selects {
		database, err := databaseOf(c.Args)
		if err != nil {
			return s.refuse(ctx, c, err)
		}
		s.multi.database = database
	}
	return s.multi.add(ctx, c)
}

func (m *multi) add(ctx context.Context, c *call) (resp.Value, error) {
	if m.failed != nil {
		return replyQueued, nil //nolint:nilerr // EXEC gets the error
	}
	err := keyspace.AwaitMemory(ctx, queuedMemory, 0)
	if m.bytes += c.Bytes; m.bytes > keyspace.MaxBytes || len(m.calls) == maxQueued {
		err = errLongTxn
	}
	if err != nil {
		m.fail(err)
		return resp.Value{}, err
	}
	c.Command = new(*c.Command) // the caller reuses its own
	m.calls, m.memory = append(m.calls, *c), m.memory+c.Memory+c.copied+queuedMemory
	return replyQueued, nil
}

// fail makes EXEC fail, because a command has got err.
func (m *multi) fail(err error) {
	if !keyspace.IsFailure(err) {
		err = errDirty
	}
	*m = multi{failed: cmp.Or(m.failed, err), database: m.database}
}

// refuse notes in the state of the transaction that a command does not run, and returns what the client gets.
func (s *Session) refuse(ctx context.Context, c *call, err error) (resp.Value, error) {
	switch {
	case c.executes:
		s.endTransaction()
		return resp.Value{}, discarded(err)
	case s.multi != nil: // MULTI and SELECT only fail the open transaction
	case c.opens && keyspace.IsFailure(err): // or the commands behind it would run one by one
		s.Halt(err)
		return s.begin(ctx, c)
	case c.selects && keyspace.IsFailure(err): // or the commands behind it would run in the wrong database
		return s.selectDespite(ctx, c, err)
	}
	s.noteRefusal(c, err)
	return resp.Value{}, err
}

// noteRefusal makes the next EXEC fail if it depends on a command that does not run.
func (s *Session) noteRefusal(c *call, err error) {
	switch {
	case s.multi != nil:
		s.multi.fail(err)
	case c.watches:
		if _, malformed := errors.AsType[arityError](err); !malformed {
			s.watchErr = err
		}
	}
}

// discarded returns the error of an EXEC that has had no effect, or perhaps none, because of err.
func discarded(err error) error {
	e := keyspace.AsError(err, false)
	if e.IsFailure() || e.Code == keyspace.Discarded {
		return e
	}
	because := e.Error()
	if e.Code == keyspace.Refused {
		because = e.Reason
	}
	return &keyspace.Error{Code: keyspace.Discarded, Reason: "Transaction discarded because of: " + because, Cause: e.Cause}
}

func (s *Session) begin(context.Context, *call) (resp.Value, error) {
	if s.multi != nil {
		return resp.Error("ERR MULTI calls can not be nested"), nil
	}
	s.multi = &multi{failed: s.halted, database: s.database}
	return command.OK, nil
}

func (s *Session) discard(context.Context, *call) (resp.Value, error) {
	if s.multi == nil {
		return resp.Error("ERR DISCARD without MULTI"), nil
	}
	s.endTransaction()
	return command.OK, nil
}

func (s *Session) endTransaction() { s.multi, s.watches, s.watchErr = nil, keyspace.Watches{}, nil }

func (s *Session) exec(ctx context.Context, _ *call) (resp.Value, error) {
	m := s.multi
	if m == nil {
		return resp.Error("ERR EXEC without MULTI"), nil
	}
	err := cmp.Or(m.failed, s.watchErr)
	var watches *keyspace.Watches
	if s.watches.Memory() > 0 {
		watches = new(s.watches)
	}
	s.endTransaction()
	for i := 0; i < len(m.calls) && err == nil; i++ {
		err = s.permitKeys(&m.calls[i]) // the rights may have changed
	}
	var replies resp.Value
	if err == nil {
		replies, err = s.runTogether(ctx, m.calls, watches)
	}
	if keyspace.IsUnknown(err) && m.database != s.database { // the client cannot know which one is selected
		s.selectFailed = true
	}
	if err != nil {
		return resp.Value{}, discarded(err)
	}
	if replies.Kind != resp.KindNullArray {
		s.database = m.database
	}
	return replies, nil
}

func (s *Session) watch(ctx context.Context, c *call) (resp.Value, error) {
	if s.multi != nil {
		return resp.Error("ERR WATCH inside MULTI is not allowed"), nil
	}
	err := s.db.Watch(ctx, &s.watches, c.keys)
	s.watchErr = cmp.Or(s.watchErr, err)
	return command.OK, err
}

// unwatch does nothing inside a transaction, since EXEC has taken the watches before.
func (s *Session) unwatch(context.Context, *call) (resp.Value, error) {
	s.endTransaction()
	return command.OK, nil
}
