package service

import (
	"context"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/txn"
)

const (
	probeTimeout  = time.Second
	probeInterval = 50 * time.Millisecond // after a probe that failed

	// minStuckTime is how long a recovery that needs an unavailable group keeps its place while others like it want one.
	minStuckTime = 10 * time.Second
)

// unavailable has the groups that did not answer until a command's deadline, usually because they have no majority. A
// transaction cannot finish without all of its groups, so none with such a group starts, and one goroutine probes the group for
// all that wait.
type unavailable map[ring.PartitionID]*outage

// outage is the time in which a group is unavailable.
type outage struct {
	ended      chan struct{} // closed when the group answers again
	noMajority chan struct{} // closed and replaced whenever a probe finds that too few replicas run; guarded by Service.mu
}

// of returns the outage of one of these groups, or nil.
func (u unavailable) of(groups []ring.PartitionID) *outage {
	if len(u) == 0 {
		return nil
	}
	for _, p := range groups {
		if o := u[p]; o != nil {
			return o
		}
	}
	return nil
}

// markUnavailable is called when a group did not answer in time. If it was only slow, the first probe finds it.
func (s *Service) markUnavailable(p ring.PartitionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unavailable[p] != nil || s.ctx.Err() != nil {
		return
	}
	o := &outage{ended: make(chan struct{}), noMajority: make(chan struct{})}
	s.unavailable[p] = o
	s.spawnLocked(func(context.Context) {
		s.probe(p, o)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.unavailable, p)
		close(o.ended)
	})
}

// probe returns when p has answered, or the service stops.
func (s *Service) probe(p ring.PartitionID, o *outage) {
	for s.ctx.Err() == nil {
		ctx, cancel := sched.WithTimeout(s.ctx, s.sched, probeTimeout)
		_, err := s.cfg.Groups.ReadKeys(ctx, p, nil, nil)
		cancel()
		if err == nil {
			return
		}
		if s.cfg.Groups.NoMajority(err) {
			s.mu.Lock()
			close(o.noMajority)
			o.noMajority = make(chan struct{})
			s.mu.Unlock()
		}
		sched.Sleep(s.ctx, s.sched, probeInterval) // the probe may have failed at once, for example because of overload
	}
}

func (s *Service) isUnavailable(p ring.PartitionID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unavailable[p] != nil
}

// awaitAvailable waits until all groups are available. It returns false if ctx ended first.
func (s *Service) awaitAvailable(ctx context.Context, groups ...ring.PartitionID) bool {
	return s.awaitOutages(ctx, groups, true)
}

// awaitOutages is awaitAvailable. Unless it is patient, it also returns false when a probe finds a group without a majority.
func (s *Service) awaitOutages(ctx context.Context, groups []ring.PartitionID, patient bool) bool {
	for {
		var noMajority <-chan struct{}
		s.mu.Lock()
		o := s.unavailable.of(groups)
		if o != nil && !patient {
			noMajority = o.noMajority
		}
		s.mu.Unlock()
		if o == nil {
			return true
		}
		traffic.Of(ctx).BeginLeaderWait()
		if s.sched.Wait(o.ended, ctx.Done(), noMajority) != 0 {
			return false
		}
	}
}

// awaitParticipants delays a transaction until all of its groups are available. If it started earlier, it would hold locks in the
// other groups, and this node's later transactions could not be forgotten before it.
//
// Without an outcome and an error the transaction may start. An outcome is the stored response of its idempotency key. Errors,
// all without effect: txn.ErrUnavailable at the deadline or if a group has no majority, txn.ErrOverloaded if too many transactions wait.
func (s *Service) awaitParticipants(ctx context.Context, plan *txn.Plan, deadline time.Time) (*txn.Outcome, error) {
	s.mu.Lock()
	available, room := s.unavailable.of(plan.Participants()) == nil, s.waiting < s.cfg.MaxRunning
	if !available && room {
		s.waiting++
	}
	s.mu.Unlock()
	switch {
	case available:
		return nil, nil //nolint:nilnil // start
	case !room:
		return nil, &txn.Error{Err: txn.ErrOverloaded}
	}
	defer s.stopWaiting()
	ctx, cancel := s.sched.WithDeadline(ctx, deadline)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	if o := s.storedOutcome(ctx, plan); o != nil {
		return o, nil
	}
	if !s.awaitOutages(ctx, plan.Participants(), false) {
		return nil, &txn.Error{Err: fmt.Errorf("%w: a partition does not answer", txn.ErrUnavailable)}
	}
	return nil, nil //nolint:nilnil // start
}

func (s *Service) stopWaiting() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting--
}

// storedOutcome returns the outcome that is stored for the request's idempotency key, or nil if there is none or its group does
// not answer.
func (s *Service) storedOutcome(ctx context.Context, plan *txn.Plan) *txn.Outcome {
	key := plan.Request.IdempotencyKey
	if key == nil {
		return nil
	}
	p := s.currentIdentity().Ring.Partition(key.Hash[:])
	if s.isUnavailable(p) {
		return nil
	}
	response, err := s.cfg.Groups.StoredAnswer(ctx, p, key)
	if err != nil || response == nil {
		return nil
	}
	o, err := txn.DecodeOutcome(response)
	if err != nil {
		return nil
	}
	o.Replayed = true
	o.SetKeys(plan.Request)
	return o
}
