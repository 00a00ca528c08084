package service

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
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

// trust lets a transaction with a few gets run without reserveResults, which would cost it more than it saves. It reports false if
// memory is short, or could be once all such transactions have their results. Otherwise the caller must subtract gets from s.unmeasured
// at the end.
func (s *Service) trust(claim *budget.Claim, gets int64) bool {
	if gets > unmeasuredGets || claim.Overdrawn() {
		return false
	}
	if s.unmeasured.Add(gets) > claim.Limit()/2/largestValue {
		s.unmeasured.Add(-gets)
		return false
	}
	return true
}

// reserveResults takes the memory for the values that the votes will bring, since a vote cannot be refused. It returns an outcome if the
// request turns out to repeat an earlier one.
func (s *Service) reserveResults(ctx context.Context, plan *txn.Plan, deadline time.Time) (*txn.Outcome, error) {
	if o, err := s.awaitParticipants(ctx, plan, deadline); o != nil || err != nil {
		return o, err
	}
	limited, cancel := s.sched.WithDeadline(ctx, deadline)
	defer cancel()
	err := budget.Of(ctx).Run(limited, func() error { return s.measure(limited, plan) })
	refusal := s.memoryError(err)
	// Since an earlier request with the key has committed, the values may have grown, or their partitions failed.
	if key := plan.Request.IdempotencyKey; key != nil && err != nil && !errors.Is(refusal, txn.ErrOverloaded) {
		switch o, err := s.Recall(ctx, key); {
		case o != nil:
			o.SetKeys(plan.Request)
			return o, nil
		case err != nil && !errors.Is(err, txn.ErrUpgradePending):
			return nil, err
		}
	}
	return nil, refusal // the protocol reports other errors better
}

// measure reads the value of each key with a get once, and drops it. It takes twice the memory of the results,
// and twice the limit of the lists: a vote is
// copied on its way.
func (s *Service) measure(ctx context.Context, plan *txn.Plan) error {
	return s.eachPart(ctx, len(plan.Parts), func(ctx context.Context, i int) error {
		part := &plan.Parts[i]
		if err := budget.Of(ctx).Take(2 * int64(part.Prepare.ListBytes)); err != nil {
			return err
		}
		var keys [][]byte
		for _, op := range slices.Concat(part.Prepare.Then, part.Prepare.Else) {
			if op.Kind.Gets() {
				keys = append(keys, op.Key)
			}
		}
		if keys == nil {
			return nil
		}
		slices.SortFunc(keys, bytes.Compare)
		distinct := slices.CompactFunc(slices.Clone(keys), bytes.Equal)
		set, err := s.cfg.Groups.ReadKeys(ctx, part.Partition, distinct, nil)
		if errors.Is(err, engine.ErrTooLarge) { // the group's vote has no more than its limit
			return budget.Of(ctx).Take(engine.MaxApplyBytes)
		}
		if err != nil {
			return err
		}
		var results int64
		for _, key := range keys {
			at, _ := slices.BinarySearchFunc(distinct, key, bytes.Compare)
			results += int64(len(set.Items[at].Value))
		}
		return budget.Of(ctx).Take(2*min(results, engine.MaxApplyBytes) - valueBytes(set)) // the read has taken its own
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

func countGets(ops []command.TxnOp) (n int64) {
	for i := range ops {
		if ops[i].Kind.Gets() {
			n++
		}
	}
	return n
}
