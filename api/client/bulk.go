package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/ring"
)

const (
	// bulkBatchOps and bulkBatchBytes bound one batch. Larger ones gain little, and delay the other requests of their partition.
	bulkBatchOps   = 160
	bulkBatchBytes = 512 << 10
	// bulkParallel is how many batches are on their way at a time.
	bulkParallel = 8
	// bulkWaitingBytes bounds the batches that are being filled, one for each partition.
	bulkWaitingBytes = 32 << 20
	// bulkItemBytes is about what an operation takes in memory beside its key and value.
	bulkItemBytes = 200
)

// bulk runs many operations, each on a single key, as transactions that have one partition each. Operations on the same key
// run in the order of add.
type bulk struct {
	c    *Client
	op   string // as in Error.Op
	ring *ring.Ring
	// send runs one batch, all or nothing, and calls count.
	send     func(batch []bulkItem) error
	progress func(ImportResult) // may be nil
	managed  bool               // its transactions may change protected keys

	lanes   []lane // by partition; used by the goroutine that calls run
	waiting int    // bytes in lanes
	group   errgroup.Group
	failed  context.Context //nolint:containedctx // ends with the first error, which is its cause
	fail    context.CancelCauseFunc

	mu     sync.Mutex   // guards result
	result ImportResult // deletions count as written
}

// bulkItem is an operation with the condition that it depends on.
type bulkItem struct {
	op      api.TxnOp        // only the key, if the item is a condition alone
	version api.Version      // that the key had when an imported item was read
	when    api.TxnCondition // none if Test is 0
	journal *JournalStatus   // whose first position the item writes
}

// lane has the next batch of a partition.
type lane struct {
	batch []bulkItem
	bytes int
	sent  chan struct{} // closed when the batch before it has ended; nil if there was none
}

// newBulk learns the number of partitions.
func (c *Client) newBulk(ctx context.Context, op string) (*bulk, error) {
	b := &bulk{c: c, op: op}
	if b.ring = c.topo.Load().ring; b.ring == nil {
		v, err := fetch[api.Ring](ctx, c, getCall(op, api.PathRing))
		if err != nil {
			return nil, err
		}
		if b.ring, err = ring.New(len(v.Partitions)); err != nil {
			return nil, &Error{Op: op, Err: fmt.Errorf("%w: ring: %w", errMalformed, err)}
		}
	}
	b.lanes = make([]lane, b.ring.Partitions())
	b.group.SetLimit(bulkParallel)
	return b, nil
}

// run sends the operation that convert returns for each item. It returns what was counted, and the first error.
func (b *bulk) run(items iter.Seq2[Item, error], convert func(*Item) (bulkItem, error)) (ImportResult, error) {
	b.failed, b.fail = context.WithCancelCause(context.Background())
	defer b.fail(nil)
	err := b.addAll(items, convert)
	if err != nil {
		b.fail(err)
	}
	for p := range b.lanes {
		b.flush(p)
	}
	err = cmp.Or(err, b.group.Wait())
	return b.result, err // nothing counts any more
}

// addAll returns the error of an item. It ends early if a batch has failed.
func (b *bulk) addAll(items iter.Seq2[Item, error], convert func(*Item) (bulkItem, error)) error {
	for item, err := range items {
		if err != nil {
			return err
		}
		it, err := convert(&item)
		if err != nil {
			return &Error{Op: b.op, Key: item.Key, Outcome: api.Aborted, Err: err}
		}
		if b.add(it); b.failed.Err() != nil {
			break
		}
	}
	return nil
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

// add queues an operation, and waits while too many are on their way.
func (b *bulk) add(it bulkItem) {
	p := int(b.ring.Partition(b.fullKey(&it)))
	l := &b.lanes[p]
	size := len(it.op.Key) + len(it.op.Value) + bulkItemBytes
	if l.bytes+size > bulkBatchBytes {
		b.flush(p)
	}
	l.batch, l.bytes, b.waiting = append(l.batch, it), l.bytes+size, b.waiting+size
	switch {
	case len(l.batch) >= bulkBatchOps:
		b.flush(p)
	case b.waiting > bulkWaitingBytes:
		b.flush(b.largest())
	}
}

func (b *bulk) fullKey(it *bulkItem) []byte {
	if b.c.space == "" {
		return it.op.Key
	}
	return append([]byte(b.c.space), it.op.Key...)
}

func (b *bulk) largest() int {
	most := 0
	for p := range b.lanes {
		if b.lanes[p].bytes > b.lanes[most].bytes {
			most = p
		}
	}
	return most
}

// flush sends the batch of a partition after the one before it. After an error it sends nothing.
func (b *bulk) flush(p int) {
	l := &b.lanes[p]
	if len(l.batch) == 0 {
		return
	}
	if l.sent != nil {
		select {
		case <-l.sent:
		case <-b.failed.Done(): // the batch before it may never end
			return
		}
	}
	batch, sent := l.batch, make(chan struct{})
	b.waiting -= l.bytes
	*l = lane{sent: sent}
	b.group.Go(func() (err error) {
		defer close(sent)
		if b.failed.Err() == nil {
			err = halves(batch, b.send)
		}
		if err != nil {
			b.fail(err)
		}
		return err
	})
}

// transact runs a batch as one transaction. A node that is unavailable or overloaded is asked again for up to maxPending. Errors:
// *Error with the first key, or the one that the node refuses.
//
// newKey, if not nil, returns the idempotency key for a batch with a given key. Each attempt takes a new one, since refusals are stored too.
func (b *bulk) transact(ctx context.Context, batch []bulkItem, newKey func(of []byte) string) error {
	t := NewTxn()
	t.req.Managed = b.managed
	t.req.Then = make([]api.TxnOp, 0, len(batch))
	for i := range batch {
		if batch[i].op.Kind != "" {
			t.req.Then = append(t.req.Then, batch[i].op)
		}
		if batch[i].when.Test != 0 {
			t.req.If = append(t.req.If, batch[i].when)
		}
	}
	t = b.c.space.txn(t)
	for n, until := 1, time.Now().Add(maxPending); ; n++ {
		cl := t.call(ctx, b.op)
		cl.req.header[api.HeaderPriority] = []string{api.PriorityBackground}
		if newKey != nil {
			cl.setIdempotencyKey(newKey(t.req.Then[0].Key))
		}
		_, err := b.c.do(ctx, cl)
		if err == nil || !isTemporary(err) || time.Now().After(until) || !pauseAfterConflict(ctx, n) {
			return b.keyed(batch, err)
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
