package router

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/storage/engine"
)

// After its way between two nodes an error says the same of whether a command may have had an effect.
func TestErrorsOfAttempts(t *testing.T) {
	for _, c := range []struct {
		err        error
		notApplied bool
	}{
		{&replica.NotLeaderError{Partition: 3, Leader: replica.MakeID(7, 0)}, true},
		{replica.ErrDropped, true},
		{ErrOverloaded, true},
		{diskspace.ErrFull, true},
		{worker.ErrLocked, true},
		{ErrMalformed, true},
		{replica.ErrOutcomeUnknown, false},
		{worker.ErrSuperseded, false},
		{context.DeadlineExceeded, false},
		{errors.New("anything else"), false},
	} {
		if got := NotApplied(c.err); got != c.notApplied {
			t.Errorf("%v: not applied %v", c.err, got)
		}
		status, body := EncodeError(c.err)
		back := DecodeError(3, &transport.StatusError{Status: status, Body: body})
		if got := NotApplied(back); got != c.notApplied {
			t.Errorf("%v became %v: not applied %v", c.err, back, got)
		}
	}
	for err, want := range map[error]bool{
		transport.ErrUnreachable: true, transport.ErrConnLost: false, fmt.Errorf("%w: %w", transport.ErrExpired, context.Canceled): true,
	} {
		if got := NotApplied(err); got != want {
			t.Errorf("%v: not applied %v", err, got)
		}
	}
}

// A write that another node refused as malformed had no effect, and its client's error says so.
func TestMalformedWriteHadNoEffect(t *testing.T) {
	status, body := EncodeError(ErrMalformed)
	err := WriteError(DecodeError(0, &transport.StatusError{Status: status, Body: body}))
	if errors.Is(err, ErrUnknownOutcome) || !errors.Is(err, ErrUnavailable) {
		t.Errorf("the client gets: %v", err)
	}
}

// Nodes of released builds know these statuses.
func TestStatusesStayTheSame(t *testing.T) {
	for status, errs := range map[uint8][]error{ // the first is what the other node gets
		2:  {replica.ErrDropped, ErrNotMember, ErrClosed},
		3:  {replica.ErrOutcomeUnknown, context.DeadlineExceeded, context.Canceled},
		4:  {engine.ErrNotFound},
		5:  {ErrOverloaded, budget.ErrExhausted},
		6:  {diskspace.ErrFull},
		7:  {ErrMalformed},
		9:  {worker.ErrLocked},
		10: {engine.ErrTooLarge},
		11: {worker.ErrSuperseded},
		12: {worker.ErrRestoring},
		13: {engine.ErrCorrupt},
	} {
		for _, err := range errs {
			got, body := EncodeError(fmt.Errorf("wrapped: %w", err))
			if back := DecodeError(0, &transport.StatusError{Status: got, Body: body}); got != status || !errors.Is(back, errs[0]) {
				t.Errorf("%v has status %d and became %v; want %d and %v", err, got, back, status, errs[0])
			}
		}
	}
}
