package session

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/redis/keyspace"
	"github.com/ringkv/ringkv/api/internal/redis/resp"
	"github.com/ringkv/ringkv/internal/admission"
	"github.com/ringkv/ringkv/internal/traffic"
)

// enter waits until the node admits the running step, which is about to use keys for these commands. It waits only once for each
// step. A refusal halts the session, so that no later command overtakes the refused ones.
func (s *Session) enter(ctx context.Context, commands []resp.Command) error {
	if s.entered {
		return nil
	}
	known := traffic.Keys{Written: len(commands)} // most commands have one key
	for i := range commands {
		known.Stored += commands[i].Bytes
	}
	deadline, _ := ctx.Deadline()
	waited, err := traffic.Of(ctx).Admit(ctx, admission.Redis, known, time.Until(deadline))
	s.queued = waited
	if err == nil {
		s.entered = true
		return nil
	}
	refusal := &keyspace.Error{Code: keyspace.Aborted, Reason: err.Error(), Cause: api.ErrTooManyRequests}
	if errors.Is(err, admission.ErrOverloaded) {
		refusal.Cause = api.ErrOverloaded
	}
	s.halted = refusal
	return refusal
}
