package session

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

// enter prepares the running step to use keys for these commands. It returns their context, which ends with the pipeline's deadline if
// one of them is unrepeatable. A refusal halts the session, so that no later command overtakes the refused ones.
func (s *Session) enter(ctx context.Context, commands []resp.Command, unrepeatable bool) (context.Context, error) {
	if !s.pipeline.allows(s.step.began, unrepeatable) {
		s.halted = errLate
		return ctx, errLate
	}
	deadline := s.pipeline.endOfStep(s.step.began, unrepeatable)
	if own, _ := ctx.Deadline(); deadline.Before(own) {
		ctx, s.step.cancel = context.WithDeadline(ctx, deadline)
	}
	return ctx, s.awaitAdmission(ctx, commands)
}

// awaitAdmission waits until the node admits the running step. It waits only once for each step.
func (s *Session) awaitAdmission(ctx context.Context, commands []resp.Command) error {
	if s.step.entered {
		return nil
	}
	known := traffic.Keys{Written: len(commands)} // most commands have one key
	for i := range commands {
		known.Stored += commands[i].Bytes
	}
	deadline, _ := ctx.Deadline()
	_, err := traffic.Of(ctx).Admit(ctx, admission.Redis, known, time.Until(deadline))
	if err == nil {
		s.step.entered = true
		return nil
	}
	refusal := keyspace.AsError(err, false)
	if errors.Is(err, admission.ErrOverloaded) {
		refusal = &keyspace.Error{Code: keyspace.Aborted, Reason: err.Error(), Cause: api.ErrOverloaded}
	}
	s.halted = refusal
	now := time.Now()
	s.hold = hold{until: now, latest: now.Add(min(deadline.Sub(now), maxHold))}
	return refusal
}
