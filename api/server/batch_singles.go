package server

import (
	"cmp"
	"context"
	"fmt"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/storage/command"
)

// singleRequests executes batches on a Store that is no node: each operation is a call of the Store, on a goroutine of its own. It defers
// none.
type singleRequests struct{ store Store }

// batch is as cluster.Node.Batch.
func (s singleRequests) batch(ctx context.Context, b keys.Batch, ended func(indexes []int, last bool)) {
	done, claim := make(chan int, len(b.Ops)), budget.Of(ctx)
	for i := range b.Ops {
		go func() {
			defer func() { done <- i }()
			s.execute(budget.NewContext(ctx, nil), &b.Ops[i]) // the claim is not safe for concurrent use
		}()
	}
	room := int64(api.MaxBatchBytes)
	for left := len(b.Ops); ; {
		var indexes []int
		for left > 0 && (indexes == nil || len(done) > 0) {
			i := <-done
			if size := int64(len(b.Ops[i].Item.Value)); size > room {
				b.Ops[i].Item, b.Ops[i].Err = keys.Item{}, keys.ErrBatchFull
			} else {
				room -= size
				claim.Set(claim.Bytes() + size)
			}
			indexes, left = append(indexes, i), left-1
		}
		if ended(indexes, left == 0); left == 0 {
			return
		}
	}
}

// execute sets the result of op. A panic of the Store fails only the operation, as it would a single request.
func (s singleRequests) execute(ctx context.Context, op *keys.BatchOp) {
	defer func() {
		if reason := recover(); reason != nil {
			op.Err = fmt.Errorf("%w: panic: %v", api.ErrInternal, reason)
		}
	}()
	var res WriteResult
	switch {
	case op.Err != nil:
		return
	case op.Get:
		var it Item
		if it, op.Err = s.store.Get(ctx, op.Key, api.Linearizable); op.Err == nil {
			op.Item.Value, op.Item.ContentType, op.Item.Version = it.Value, it.ContentType, it.Version
			op.Item.TTL, op.Item.Partition = it.TTL, it.Partition
		}
		return
	case op.Delete:
		res, op.Err = s.store.Delete(ctx, Delete{Key: op.Key, Cond: op.Cond})
	default:
		res, op.Err = s.store.Put(ctx, Put{
			Key: op.Key, Value: orEmpty(op.Value), ContentType: cmp.Or(op.ContentType, api.TypeOctetStream),
			Cond: op.Cond, TTL: op.TTL, KeepTTL: op.KeepTTL,
		})
	}
	op.Item.Version, op.Item.Partition, op.Status = res.Version, res.Partition, command.StatusReplaced
	if res.Created {
		op.Status = command.StatusCreated
	}
}
