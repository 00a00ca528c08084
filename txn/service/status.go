package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// recheckInterval is how long a status query waits for a recovery before it asks the primary again.
const recheckInterval = 500 * time.Millisecond

// conclusionPause is how long a status query lets the primary apply the conclusion of a recovery. Without it the query would spin meanwhile.
const conclusionPause = 5 * time.Millisecond

// TxnStatus returns the status of a transaction by its ID in the format for clients. If its coordinator is gone, the
// transaction is settled first. Errors: txn.ErrNotFound; txn.ErrUnavailable if the primary does not answer.
func (s *Service) TxnStatus(ctx context.Context, publicID string) (txn.Status, error) {
	id := s.awaitIdentity(ctx, defaultTimeout)
	if id == nil {
		return 0, &txn.Error{ID: publicID, Err: txn.ErrUnavailable}
	}
	t, primary, err := id.keys().Parse(publicID)
	if err != nil {
		return 0, &txn.Error{ID: publicID, Err: err}
	}
	if t.Incarnation == 0 && t.Seq&lostSeq != 0 {
		return txn.StatusAborted, nil
	}
	if t.Incarnation == 0 || t.Seq == 0 || int(primary) >= id.Ring.Partitions() { // incarnation 0: a read-only transaction
		return 0, &txn.Error{ID: publicID, Err: txn.ErrNotFound}
	}
	st, err := s.status(ctx, t, primary)
	if err != nil {
		return 0, &txn.Error{ID: publicID, Err: err}
	}
	return st, nil
}

func (s *Service) status(ctx context.Context, t command.TxnID, primary ring.PartitionID) (txn.Status, error) {
	for {
		record, err := s.cfg.Groups.TxnState(ctx, primary, t)
		if err != nil {
			return 0, fmt.Errorf("%w: %w", txn.ErrUnavailable, err)
		}
		if st, final := finalStatus(&record); final {
			if st == 0 {
				return 0, txn.ErrNotFound
			}
			return st, nil
		}
		coordinator := s.askCoordinator(ctx, t)
		if coordinator == progressRunning {
			return txn.StatusPending, nil
		}
		if record.State == command.TxnAbsent {
			if err := s.checkGiven(ctx, t, coordinator); err != nil {
				return 0, err
			}
		}
		if err := s.settle(ctx, t, primary, &record); err != nil {
			return txn.StatusPending, nil //nolint:nilerr // the outcome is not known yet, which is what pending means
		}
	}
}

// checkGiven returns txn.ErrNotFound if it is certain that no client has got the ID t. Then nothing must be written for it: that would
// abort the transaction that gets it later.
func (s *Service) checkGiven(ctx context.Context, t command.TxnID, coordinator progress) error {
	if coordinator == progressNotBegun {
		return txn.ErrNotFound
	}
	exists, err := s.cfg.Groups.HasIncarnation(ctx, t.Node, uint64(t.Incarnation))
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", txn.ErrUnavailable, err)
	case !exists:
		return txn.ErrNotFound
	}
	return nil
}

// finalStatus returns the status of a record in a final state, 0 if the transaction is forgotten.
func finalStatus(k *command.TxnStatus) (st txn.Status, final bool) {
	switch {
	case k.Decision == command.DecideThen, k.Decision == command.DecideElse:
		return txn.StatusCommitted, true
	case k.Decision == command.DecideNothing, k.Decision == command.DecideAbort:
		return txn.StatusAborted, true
	case k.State == command.TxnForgotten:
		return 0, true
	}
	return 0, false
}

// settle ends a transaction without a coordinator. If the primary has voted YES, the transaction is recovered; otherwise the
// primary seals it. After that the status must be read again.
func (s *Service) settle(ctx context.Context, t command.TxnID, primary ring.PartitionID, record *command.TxnStatus) error {
	if record.State == command.TxnYes && record.InDoubt != nil {
		return s.awaitRecovery(ctx, *record.InDoubt)
	}
	attempt := max(record.Attempt, 1) // R2
	cmd := command.Append(nil, &command.Command{
		Kind: command.KindRefuse, Txn: &command.Txn{ID: t, Attempt: attempt, Primary: primary},
	})
	res, err := s.cfg.Groups.Transact(ctx, primary, cmd)
	if err != nil || res.Txn == nil {
		return errors.Join(txn.ErrUnavailable, err)
	}
	return nil
}

// awaitRecovery starts a recovery unless there is one, and waits for its conclusion, at most for recheckInterval: it may have
// found no place, or another node may be faster.
func (s *Service) awaitRecovery(ctx context.Context, o command.InDoubtTxn) error {
	s.ReportInDoubt(o)
	s.mu.Lock()
	r := s.recoveries[o.ID]
	s.mu.Unlock()
	var done <-chan struct{} // blocks forever if there is no recovery
	if r != nil {
		done = r.done
	}
	recheck, cancel := sched.WithTimeout(s.ctx, s.sched, recheckInterval)
	defer cancel()
	if s.sched.Wait(done, recheck.Done(), ctx.Done()) == 2 || !sched.Sleep(ctx, s.sched, conclusionPause) {
		return context.Cause(ctx)
	}
	return context.Cause(s.ctx) // nil unless the service has stopped
}
