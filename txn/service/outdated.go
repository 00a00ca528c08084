package service

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/internal/load/budget"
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

// canFailByRead reports whether a read of the conditions of r can give its answer. A request with an idempotency key may have lost to
// its own copy, and a read does not see that copy's lock on the idempotency key. Its answer must be stored too.
func canFailByRead(r *txn.Request) bool {
	return len(r.If) > 0 && !r.HasElse && r.IdempotencyKey == nil && (&txn.Request{If: r.If}).ReadOnly()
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
	lost := command.TxnID{Node: id.Node, Seq: lostSeq | s.newNonce(id.Incarnation)}
	o.ID = txn.FormatID(lost, plan.Primary(), id.ClusterID)
	o.Protocol, o.Participants = plan.Protocol, plan.Participants()
	return o, nil
}
