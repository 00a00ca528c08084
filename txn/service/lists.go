package service

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/txn"
)

// usualListBytes is what the lists of one group may find in the first run of a transaction: the largest value with its key, or
// many small ones. So they count as one get.
const usualListBytes = largestValue + 64<<10

// runLists runs a transaction that lists ranges in so many groups. Nobody knows beforehand what a list finds, and memory for the
// worst case would let few of them run at once. So each group gets a limit, and votes NO above it. The transaction then runs again
// with memory for the most that a vote can have, or with its share of what the node has.
func (s *Service) runLists(ctx context.Context, plan *txn.Plan, groups int, deadline, arrived time.Time) (*txn.Outcome, error) {
	claim := budget.Of(ctx)
	before := claim.Bytes()
	// A vote is copied on its way, and half of the memory stays for gets.
	most := min(max((claim.Limit()-before)/4/int64(groups), 1), engine.MaxApplyBytes)
	gets := countGets(plan.Request.Then) + countGets(plan.Request.Else)
	o, err := s.run(ctx, plan.WithListBytes(uint32(min(most, usualListBytes))), gets+int64(groups), deadline, arrived, 0)
	if most > usualListBytes && votedTooLarge(err) {
		claim.Set(before)
		// It is a restart: the aborted transaction may still hold the idempotency key.
		o, err = s.run(ctx, plan.WithListBytes(uint32(most)), mustMeasure, deadline, arrived, 1)
	}
	if e, ok := errors.AsType[*txn.Error](err); ok && most < engine.MaxApplyBytes && votedTooLarge(err) {
		return nil, &txn.Error{ID: e.ID, Err: errors.Join(e.Err, budget.ErrTooLarge)}
	}
	return o, err
}

// mustMeasure is a number of gets that is never trusted.
const mustMeasure = unmeasuredGets + 1

// votedTooLarge reports whether a group has refused the transaction for its size. It has no effect then.
func votedTooLarge(err error) bool {
	return errors.Is(err, txn.ErrTooLarge) && !errors.Is(err, budget.ErrTooLarge)
}
