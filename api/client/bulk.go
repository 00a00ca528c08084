package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/batches"
	"github.com/ringkv/ringkv/ring"
)

// bulk runs many operations, each on a single key, as transactions that have one partition each. Operations on the same key
// run in the order of their items.
type bulk struct {
	c    *Client
	op   string // as in Error.Op
	ring *ring.Ring
	rest *rester
	// send runs one batch, all or nothing, and calls count.
	send     func(batch []bulkItem) error
	progress func(ImportResult) // may be nil

	mu     sync.Mutex   // guards result
	result ImportResult // deletions count as written
}

// bulkItem is an operation with the condition that it depends on.
type bulkItem struct {
	op      api.TxnOp        // only the key, if the item is a condition alone
	version api.Version      // that the key had when an imported item was read
	when    api.TxnCondition // none if Test is 0
}

// newBulk learns the number of partitions.
func (c *Client) newBulk(ctx context.Context, op string) (*bulk, error) {
	b := &bulk{c: c, op: op, rest: c.newRester()}
	if b.ring = c.topo.Load().ring; b.ring == nil {
		v, err := fetch[api.Ring](ctx, c, getCall(op, api.PathRing))
		if err != nil {
			return nil, err
		}
		if b.ring, err = ring.New(len(v.Partitions)); err != nil {
			return nil, &Error{Op: op, Err: fmt.Errorf("%w: ring: %w", errMalformed, err)}
		}
	}
	return b, nil
}

// run sends the operation that convert returns for each item. It returns what was counted, and the first error.
func (b *bulk) run(items iter.Seq2[Item, error], convert func(*Item) (bulkItem, error)) (ImportResult, error) {
	locate := func(it bulkItem) (int, int) { return b.locate(string(it.op.Key), it.op.Value) }
	send := func(batch []bulkItem) error { return halves(batch, b.send) }
	err := batches.Send(b.ring.Partitions(), locate, send, func(add func(bulkItem) error) error {
		for item, err := range items {
			if err != nil {
				return err
			}
			it, err := convert(&item)
			if err != nil {
				return &Error{Op: b.op, Key: item.Key, Outcome: api.Aborted, Err: err}
			}
			if err := add(it); err != nil {
				return err
			}
		}
		return nil
	})
	return b.result, err // nothing counts any more
}

// locate returns the partition and the size of an operation.
func (b *bulk) locate(key string, value []byte) (partition, bytes int) {
	return int(b.ring.Partition([]byte(b.c.space.full(key)))), len(key) + len(value)
}

func (b *bulk) count(written, existed int) {
	b.record(func(r *ImportResult) {
		r.Written += written
		r.Existed += existed
	})
}

// record changes the result, and reports it.
func (b *bulk) record(change func(*ImportResult)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change(&b.result)
	if b.progress != nil {
		b.progress(b.result)
	}
}

// transact is commit for a batch. Errors: *Error with the first key, or the one that the node refuses.
func (b *bulk) transact(ctx context.Context, batch []bulkItem, opts ...TxnOption) error {
	t := NewTxn(opts...)
	t.req.Then = make([]api.TxnOp, 0, len(batch))
	for i := range batch {
		if batch[i].op.Kind != "" {
			t.req.Then = append(t.req.Then, batch[i].op)
		}
		if batch[i].when.Test != 0 {
			t.req.If = append(t.req.If, batch[i].when)
		}
	}
	return b.keyed(batch, b.commit(ctx, t))
}

// commit runs a transaction when it has its turn. A node that is unavailable or overloaded is asked again for up to maxPending.
// Errors: *Error.
//
// With ExactlyOnce each attempt gets a new idempotency key, since refusals are stored too.
func (b *bulk) commit(ctx context.Context, t *Txn) error {
	t = b.c.space.txn(t)
	for n, until := 1, time.Now().Add(maxPending); ; n++ {
		cl := b.c.txnCall(ctx, b.op, t).asBulk()
		done := b.rest.await(ctx)
		began := time.Now()
		_, err := b.c.do(ctx, cl)
		done(time.Since(began))
		if err == nil || !isTemporary(err) || time.Now().After(until) || !pauseAfterConflict(ctx, n) {
			return err
		}
	}
}

// isTemporary reports whether a request that had no effect may succeed later.
func isTemporary(err error) bool {
	var answer *api.Problem
	return !errors.Is(err, api.ErrUnknownOutcome) && (errors.Is(err, api.ErrUnavailable) || errors.As(err, &answer) && answer.Retryable)
}

// isRefusal reports whether a node refuses something in the request itself, perhaps a single key of it.
func isRefusal(err error) bool {
	return errors.Is(err, api.ErrInvalid) || errors.Is(err, api.ErrTooLarge) || errors.Is(err, api.ErrForbidden) ||
		errors.Is(err, api.ErrProtected)
}

// keyed returns err with the first key of its batch.
func (b *bulk) keyed(batch []bulkItem, err error) error {
	if failed, ok := errors.AsType[*Error](err); ok {
		failed.Key = string(batch[0].op.Key)
		if len(batch) > 1 {
			failed.Err = fmt.Errorf("%w (with %d more keys)", failed.Err, len(batch)-1)
		}
	}
	return err
}

// halves runs send for a batch. If a node refuses the batch, it tries smaller ones, until the error names the key that is refused.
func halves(batch []bulkItem, send func([]bulkItem) error) error {
	err := send(batch)
	if len(batch) == 1 || err == nil || !isRefusal(err) {
		return err
	}
	half := len(batch) / 2
	if err := halves(batch[:half], send); err != nil {
		return err
	}
	return halves(batch[half:], send)
}
