package service

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/txn"
)

// errNeedsLocks is returned by read if the keys changed in every round, or a group's part is too large for one read.
var errNeedsLocks = errors.New("the transaction cannot be read without locks")

// maxReadRounds is how often a read-only transaction compares versions before it takes shared locks.
const maxReadRounds = 3

// read runs a read-only transaction without a log entry (PROTOCOL.md, section 7). It reads everything, and reads again after
// all groups have answered. If nothing has changed, all values were valid at one moment between the two rounds.
func (s *Service) read(ctx context.Context, plan *txn.Plan, deadline time.Time) (*txn.Outcome, error) {
	ctx, cancel := s.sched.WithDeadline(ctx, deadline)
	defer cancel()
	first, err := s.readAll(ctx, plan)
	if err != nil {
		return nil, err
	}
	for round := uint32(1); ; round++ {
		if len(plan.Parts) == 1 {
			return s.readOutcome(plan, first, round)
		}
		second, err := s.readAll(ctx, plan)
		if err != nil {
			return nil, err
		}
		if unchanged(first, second) {
			return s.readOutcome(plan, first, round)
		}
		if round == maxReadRounds {
			return nil, errNeedsLocks
		}
		first = second
	}
}

// readAll reads the plan's keys in all groups in parallel.
func (s *Service) readAll(ctx context.Context, plan *txn.Plan) ([]command.ReadSet, error) {
	sets := make([]command.ReadSet, len(plan.Parts))
	err := sched.Parallel(ctx, s.sched, len(sets), func(ctx context.Context, i int) (err error) {
		part := &plan.Parts[i]
		keys, locks := part.Prepare.Keys()
		sets[i], err = s.cfg.Groups.ReadKeys(ctx, part.Partition, keys, locks)
		return err
	})
	if err != nil {
		switch {
		case errors.Is(err, engine.ErrTooLarge):
			return nil, errNeedsLocks // a vote has only the results that the client asked for, so it may fit
		case errors.Is(err, context.DeadlineExceeded):
			return nil, &txn.Error{Err: errors.Join(txn.ErrTimeout, err)}
		}
		return nil, &txn.Error{Err: errors.Join(txn.ErrUnavailable, err)}
	}
	return sets, nil
}

// unchanged compares the versions of two rounds. An absent key or a free client lock has the version of its group's last
// removal (R10), so one that was created and deleted in between is noticed.
func unchanged(a, b []command.ReadSet) bool {
	for i := range a {
		x, y := &a[i], &b[i]
		for k := range x.Items {
			if x.Items[k].Version != y.Items[k].Version {
				return false
			}
			if x.Items[k].Version == 0 && x.LastRemoval != y.LastRemoval {
				return false
			}
		}
		for k := range x.FencingTokens {
			if x.FencingTokens[k] != y.FencingTokens[k] || x.FencingTokens[k] == 0 && x.LastRemoval != y.LastRemoval {
				return false
			}
		}
	}
	return true
}

func (s *Service) readOutcome(plan *txn.Plan, sets []command.ReadSet, rounds uint32) (*txn.Outcome, error) {
	votes := make([]*command.Vote, len(sets))
	for i := range sets {
		v, err := storage.EvaluateReads(&plan.Parts[i].Prepare, &sets[i])
		if errors.Is(err, engine.ErrTooLarge) { // the request may get one key many times
			return nil, &txn.Error{Err: errors.Join(txn.ErrTooLarge, err)}
		}
		if err != nil {
			return nil, &txn.Error{Err: err}
		}
		votes[i] = &v
	}
	head := txn.Outcome{ID: s.readOnlyID(plan.Primary()), Protocol: plan.Protocol, Participants: plan.Participants(), Attempts: rounds}
	o := txn.AssembleOutcome(head, txn.Decide(votes), votes)
	o.SetKeys(plan.Request)
	return o, nil
}

// readOnlyID returns an ID for a read-only transaction. Its incarnation is 0, which no node has: no group has a record of it.
func (s *Service) readOnlyID(primary ring.PartitionID) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := command.TxnID{Node: s.identity.Node, Seq: s.newNonce(s.identity.Incarnation)}
	return txn.FormatID(t, primary, s.identity.ClusterID)
}
