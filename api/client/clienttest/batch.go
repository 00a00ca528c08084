package clienttest

import (
	"context"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/storage/command"
)

// Batch implements server.Store. No operation has to wait here, so it executes them in order, and defers none.
func (s *store) Batch(ctx context.Context, b keys.Batch, ended func(indexes []int, last bool)) {
	indexes := make([]int, len(b.Ops))
	var read int64 // bytes of values
	for i := range b.Ops {
		indexes[i] = i
		op := &b.Ops[i]
		if op.Err == nil {
			s.execute(ctx, op)
		}
		if read+int64(len(op.Item.Value)) > api.MaxBatchBytes {
			op.Item = keys.Item{}
			op.Err = keys.ErrBatchFull
		}
		read += int64(len(op.Item.Value))
	}
	claim := budget.Of(ctx)
	claim.Set(claim.Bytes() + read) // the server gives this back when it has sent the values
	ended(indexes, true)
}

// execute sets the result of op. It takes s.mu.
func (s *store) execute(ctx context.Context, op *keys.BatchOp) {
	if op.Get {
		op.Item, op.Err = s.Get(ctx, op.Key, api.Linearizable)
		return
	}
	res, err := s.Write(ctx, op.Write)
	op.Err = err
	op.Item.Version = res.Version
	op.Item.Partition = res.Partition
	op.Status = command.StatusReplaced
	if res.Created {
		op.Status = command.StatusCreated
	}
}
