package service

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// A waiting request is outdated when another one has had a key that it compares. It has probably lost. If it kept its place, it would take
// all its locks only to fail, and fresh requests would become outdated behind it. So it leaves the line, and reads its conditions
// (PROTOCOL.md, rule C5).

// lostSeq is set in the seq of the ID that such a request gets. No group has a record of it, so the ID itself says that it is aborted.
const lostSeq = 1 << 63

// maxLoserReads is how often a request leaves the line. Then it keeps its place. Otherwise rivals that leave its conditions true would
// starve it, and a crowd whose 412s must be stored would read again after each of them.
const maxLoserReads = 3

// canFailByRead reports whether a read of the conditions of r can give its answer.
func canFailByRead(r *txn.Request) bool {
	return len(r.If) > 0 && !r.HasElse && !slices.ContainsFunc(r.If, func(c command.TxnCondition) bool { return c.Range != nil })
}

// comparesKey reports whether a write of the condition's key usually makes the condition false.
func comparesKey(c *command.TxnCondition) bool {
	return c.Test == command.TestVersion || c.Test == command.TestValue || c.Test == command.TestAbsent
}

// answerByRead returns the answer of an outdated request if one of its conditions is false. Without an outcome and an error the request
// must wait again.
func (s *Service) answerByRead(ctx context.Context, plan *txn.Plan, deadline time.Time) (*txn.Outcome, error) {
	r, id := plan.Request, s.currentIdentity()
	conditions, err := txn.NewPlan(id.Ring, &txn.Request{If: r.If})
	if err != nil {
		return nil, &txn.Error{Err: err}
	}
	claim := budget.Of(ctx)
	defer claim.Set(claim.Bytes())
	o, err := s.read(ctx, conditions, deadline)
	if err != nil || o.Decision != command.DecideNothing {
		return nil, nil //nolint:nilnil // the commit protocol finds the answer, or the error
	}
	if r.IdempotencyKey != nil {
		if stored, mayFail, err := s.recallLoser(ctx, r, o, deadline); !mayFail {
			return stored, err
		}
	}
	lost := command.TxnID{Node: id.Node, Seq: lostSeq | s.newNonce(id.Incarnation)}
	o.ID = txn.FormatID(lost, plan.Primary(), id.ClusterID)
	o.Protocol, o.Participants = plan.Protocol, plan.Participants()
	return o, nil
}

// recallLoser reports whether a request with an idempotency key may fail with o, which is not stored. Otherwise it returns what answerByRead does.
//
// Another request with the key may still wait at some node, so the conditions must stay false for ever. Or one may have committed, and so have
// changed the version itself. That one has locked the idempotency key before, so a read of the record after o finds it.
func (s *Service) recallLoser(
	ctx context.Context, r *txn.Request, o *txn.Outcome, deadline time.Time,
) (stored *txn.Outcome, mayFail bool, err error) {
	forEver := func(f txn.Failure) bool {
		c := &r.If[f.Index]
		return c.Test == command.TestVersion && c.Want != 0 && f.Version > c.Want
	}
	if !slices.ContainsFunc(o.Failed, forEver) {
		return nil, false, nil
	}
	ctx, cancel := s.sched.WithDeadline(ctx, deadline)
	defer cancel()
	switch stored, err := s.Recall(ctx, r.IdempotencyKey); {
	case stored != nil:
		stored.SetKeys(r)
		return stored, false, nil
	case errors.Is(err, txn.ErrInFlight), errors.Is(err, txn.ErrIdempotencyKeyReused):
		return nil, false, err
	default:
		return nil, err == nil, nil
	}
}
