package service

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/txn"
)

const (
	// unmeasuredGets is how many gets a transaction with votes may have without a read that measures them first.
	unmeasuredGets = 16
	// largestValue is what a get is expected to return at most.
	largestValue = 1 << 20
)

// hasRoom reports whether a transaction of so many bytes may start. The caller holds mu.
func (s *Service) hasRoom(bytes int) bool {
	limit := s.cfg.MaxRunningBytes
	if bytes <= budget.Small {
		limit += limit / 8
	}
	return s.bytes+bytes <= limit
}

// reserveResults takes the memory for the values that the votes will bring, since a vote cannot be refused. For a few gets that would
// cost more than it saves, so they wait only while earlier results have overdrawn the memory. It returns an outcome if the request turns
// out to repeat an earlier one.
func (s *Service) reserveResults(ctx context.Context, plan *txn.Plan, deadline time.Time) (*txn.Outcome, error) {
	claim, gets := budget.Of(ctx), countGets(plan.Request.Then)+countGets(plan.Request.Else)
	if claim == nil || gets == 0 || gets <= unmeasuredGets && !claim.Overdrawn() {
		return nil, nil //nolint:nilnil // it may run
	}
	limited, cancel := s.sched.WithDeadline(ctx, deadline)
	defer cancel()
	var err error
	if gets <= unmeasuredGets {
		err = claim.Wait(limited, int64(gets)*largestValue)
	} else {
		err = claim.Run(limited, func() error { return s.measure(limited, plan) })
	}
	if key := plan.Request.IdempotencyKey; key != nil && errors.Is(err, budget.ErrTooLarge) { // the values may have grown since it committed
		if o, _ := s.Recall(limited, key); o != nil {
			o.SetKeys(plan.Request)
			return o, nil
		}
	}
	if refusal := memoryError(err); refusal != nil {
		return nil, refusal
	}
	return nil, nil //nolint:nilnil // the protocol reports other errors better
}

// measure reads the values of all gets, and drops them. It takes twice their memory: a vote is copied on its way.
func (s *Service) measure(ctx context.Context, plan *txn.Plan) error {
	return s.eachPart(ctx, plan, func(ctx context.Context, i int) error {
		part := &plan.Parts[i]
		var keys [][]byte
		for _, op := range slices.Concat(part.Prepare.Then, part.Prepare.Else) {
			if op.Kind == command.OpGet {
				keys = append(keys, op.Key)
			}
		}
		if keys == nil {
			return nil
		}
		set, err := s.cfg.Groups.ReadKeys(ctx, part.Partition, keys, nil)
		if errors.Is(err, engine.ErrTooLarge) { // the group's vote has no more than its limit
			return budget.Of(ctx).Take(engine.MaxApplyBytes)
		}
		if err != nil {
			return err
		}
		return budget.Of(ctx).Take(valueBytes(set))
	})
}

func valueBytes(sets ...command.ReadSet) (n int64) {
	for _, set := range sets {
		for i := range set.Items {
			n += int64(len(set.Items[i].Value))
		}
	}
	return n
}

func countGets(ops []command.TxnOp) (n int) {
	for i := range ops {
		if ops[i].Kind == command.OpGet {
			n++
		}
	}
	return n
}
