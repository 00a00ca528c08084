package service

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// awaitPauses delays a request that may change a range which a snapshot has paused. It must be called before the first prepare: the
// snapshot waits for the locks of running transactions.
func (s *Service) awaitPauses(ctx context.Context, r *txn.Request, deadline time.Time) {
	if s.cfg.Pauses == nil || !s.cfg.Pauses.Any() {
		return
	}
	s.cfg.Pauses.Wait(ctx, deadline, func(start, end []byte) bool {
		changes := func(op command.TxnOp) bool { return mayChange(&op, start, end) }
		return slices.ContainsFunc(r.Then, changes) || slices.ContainsFunc(r.Else, changes)
	})
}

// mayChange reports whether an operation locks a key of [start, end) exclusively. A nil end means no bound.
func mayChange(op *command.TxnOp, start, end []byte) bool {
	if !op.Kind.Exclusive() {
		return false
	}
	first := op.Key
	if op.Range != nil {
		span := op.Range.Span(op.Key)
		if first = slices.MaxFunc([][]byte{span.Start, start}, bytes.Compare); !span.Contains(first) {
			return false
		}
	}
	return bytes.Compare(start, first) <= 0 && (end == nil || bytes.Compare(first, end) < 0)
}
