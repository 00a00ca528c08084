package service

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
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

// parallelReads is how many groups a transaction reads at a time.
const parallelReads = 16

// read runs a read-only transaction without a log entry (PROTOCOL.md, section 7). It reads everything, and reads again after
// all groups have answered. If nothing has changed, all values were valid at one moment between the two rounds.
//
// The values take their memory from the claim of ctx. Two rounds are in memory at a time, so a result gets half of the claim's limit.
func (s *Service) read(ctx context.Context, plan *txn.Plan, deadline time.Time) (*txn.Outcome, error) {
	ctx, cancel := s.sched.WithDeadline(ctx, deadline)
	defer cancel()
	claim := budget.Of(ctx)
	before := claim.Bytes()
	var o *txn.Outcome
	err := claim.Run(ctx, func() (err error) {
		o, err = s.readRounds(ctx, plan)
		return err
	})
	if err != nil {
		claim.Set(before)
	}
	if errors.Is(err, budget.ErrTooLarge) && len(plan.Request.If) > 0 {
		return nil, errNeedsLocks // votes do not bring the values of conditions
	}
	if refusal := s.memoryError(err); refusal != nil {
		return nil, refusal
	}
	return o, err
}

// memoryError returns the error for a transaction that a node has no room for, nil if err is another one.
func (s *Service) memoryError(err error) error {
	switch {
	case errors.Is(err, budget.ErrTooLarge):
		return &txn.Error{Err: errors.Join(txn.ErrTooLarge, budget.ErrTooLarge)}
	case errors.Is(err, budget.ErrExhausted):
		return &txn.Error{Err: errors.Join(txn.ErrOverloaded, budget.ErrExhausted)}
	case s.cfg.Groups.Overloaded(err):
		return &txn.Error{Err: txn.ErrOverloaded}
	}
	return nil
}

func (s *Service) readRounds(ctx context.Context, plan *txn.Plan) (*txn.Outcome, error) {
	sets, rounds, stable, err := s.readStable(ctx, plan, namesOf(plan))
	if err != nil {
		return nil, err
	}
	if !stable {
		return nil, errNeedsLocks
	}
	return s.readOutcome(plan, sets, rounds)
}

// readStable reads until two rounds agree, up to maxReadRounds times. stable reports whether they do, so that sets are of one moment.
func (s *Service) readStable(
	ctx context.Context, plan *txn.Plan, names *readNames,
) (sets []command.ReadSet, rounds uint32, stable bool, err error) {
	claim := budget.Of(ctx)
	before := claim.Bytes()
	first, err := s.readAll(ctx, names, len(plan.Parts) > 1)
	if err != nil || len(plan.Parts) == 1 {
		return first, 1, true, err
	}
	for round := uint32(1); ; round++ {
		claim.Reuse(before + valueBytes(first...))
		second, err := s.readAll(ctx, names, false)
		if err != nil {
			return nil, round, false, err
		}
		if unchanged(first, second) {
			return first, round, true, nil
		}
		traffic.Of(ctx).Waited(traffic.Lock)
		if round == maxReadRounds {
			return second, round, false, nil
		}
		first = second
	}
}

// readNames are what a transaction reads, by part.
type readNames struct {
	keys  []command.PartKeys
	locks [][][]byte // nil if no part has any
}

func namesOf(plan *txn.Plan) *readNames {
	names := &readNames{keys: make([]command.PartKeys, len(plan.Parts))}
	for i := range plan.Parts {
		read, locks := plan.Parts[i].Prepare.Keys()
		names.keys[i] = command.PartKeys{Partition: plan.Parts[i].Partition, Keys: read}
		if len(locks) > 0 {
			if names.locks == nil {
				names.locks = make([][][]byte, len(plan.Parts))
			}
			names.locks[i] = locks
		}
	}
	return names
}

// readTogether reads into sets what needs no request of its own. It returns the indexes of the other parts.
func (s *Service) readTogether(ctx context.Context, names *readNames, sets []command.ReadSet, twice bool) (rest []int, err error) {
	var found []*command.ReadSet
	if len(sets) > 1 && names.locks == nil {
		if found, err = s.cfg.Groups.ReadParts(ctx, names.keys); err != nil {
			return nil, err
		}
	}
	for i := range sets {
		if found != nil && found[i] != nil {
			sets[i] = *found[i]
		} else {
			rest = append(rest, i)
		}
	}
	if twice {
		err = budget.Of(ctx).Take(valueBytes(sets...))
	}
	return rest, err
}

// eachPart calls read with each index below parts, parallelReads at a time. The first error ends the others, and is returned.
func (s *Service) eachPart(ctx context.Context, parts int, read func(ctx context.Context, i int) error) error {
	var next atomic.Int64
	next.Store(parallelReads - 1)
	return sched.Parallel(ctx, s.sched, min(parts, parallelReads), func(ctx context.Context, i int) error {
		for ; i < parts; i = int(next.Add(1)) {
			if err := read(ctx, i); err != nil {
				return err
			}
		}
		return nil
	})
}

// readAll reads the names in all groups. With twice it takes the memory for the next round too, so that a transaction without room
// for both ends early.
func (s *Service) readAll(ctx context.Context, names *readNames, twice bool) ([]command.ReadSet, error) {
	sets := make([]command.ReadSet, len(names.keys))
	rest, err := s.readTogether(ctx, names, sets, twice)
	if err == nil && len(rest) > 0 {
		err = s.eachPart(ctx, len(rest), func(ctx context.Context, n int) (err error) {
			i, locks := rest[n], [][]byte(nil)
			if names.locks != nil {
				locks = names.locks[i]
			}
			sets[i], err = s.cfg.Groups.ReadKeys(ctx, names.keys[i].Partition, names.keys[i].Keys, locks)
			if err == nil && twice {
				err = budget.Of(ctx).Take(valueBytes(sets[i]))
			}
			return err
		})
	}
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
