package service

import (
	"context"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/txn"
)

// A transaction has a command in flight for each participant. A node takes only 4,096 calls of its peers at once, and refuses the rest.
// If many wide transactions start together, each gets some refusals. It retries them while it keeps its other prepares, and it repeats
// those after a second without a reply. So few finish. Admission usually prevents that, but not if a crowd has waited for a leader and
// starts at once, or if distance has raised the bound. So wide transactions also wait until their participants fit into a fixed number.
const (
	// A transaction is wide from so many participants on. Narrower ones never wait here.
	wideFrom = 16
	// maxWideParticipants limits those of a node's wide transactions. The commits of earlier ones add up to as many calls.
	maxWideParticipants = 2048
)

var errTooWide = fmt.Errorf("%w: those over many partitions leave this one too little of its timeout", txn.ErrOverloaded)

// enterWide waits until a transaction may send its commands, for up to half of its remaining time. It returns the weight that the caller
// must release to Service.wide.
func (s *Service) enterWide(ctx context.Context, plan *txn.Plan, deadline time.Time) (weight int64, _ error) {
	if len(plan.Parts) < wideFrom {
		return 0, nil
	}
	weight = min(int64(len(plan.Parts)), maxWideParticipants)
	if s.wide.TryAcquire(weight) { // always so in the simulator, whose scheduler could not run the wait below
		return weight, nil
	}
	now := s.sched.Now()
	ctx, cancel := s.sched.WithDeadline(ctx, now.Add(deadline.Sub(now)/2))
	defer cancel()
	if s.wide.Acquire(ctx, weight) != nil {
		return 0, &txn.Error{Err: errTooWide}
	}
	return weight, nil
}
