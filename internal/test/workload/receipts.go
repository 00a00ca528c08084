package workload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/serial"
)

const (
	receiptPrefix = "receipt/"
	volley        = 8    // puts of one step
	manyReceipts  = 1500 // from then on a step has one put, so that long runs stay cheap
)

// receipts checks keys that one request creates and nobody changes. The next write to a register hides what the last one did, but
// here a repeated, lost or wrongly reported write stays visible. The puts are sent in volleys, so that faults meet some.
type receipts struct {
	*run
	spread time.Duration // of a volley

	lock  sync.Mutex // guards what follows
	last  int
	ended map[string]receipt
}

type receipt struct {
	outcome serial.Outcome
	end     time.Duration
	line    string
}

func newReceipts(s *run) *receipts {
	return &receipts{run: s, spread: 4*s.Latency + s.Fsync, ended: map[string]receipt{}}
}

func (r *receipts) setUp(context.Context, *worker) error { return nil }

func (r *receipts) step(ctx context.Context, c *worker) {
	r.lock.Lock()
	first, n := r.last, volley
	if first >= manyReceipts {
		n = 1
	}
	r.last += n
	r.lock.Unlock()
	if n > 1 && c.drawVolley() {
		r.together(c, n, func(c *worker, i int) { r.transact(ctx, c, fmt.Sprintf("%s{%d}%d", receiptPrefix, first, first+i)) })
		return
	}
	var puts sync.WaitGroup
	var many []client.KeyValue
	spread, inBatch := pick(c.rng, 0, r.spread, r.spread), c.rng.IntN(3) == 0 && c.direct // the client merges puts that begin together
	for i := first; i < first+n; i++ {
		key, delay, opts := fmt.Sprint(receiptPrefix, i), between(c.rng, 0, spread), []client.PutOption{client.IfAbsent()}
		if inBatch {
			many = append(many, client.KeyValue{Key: key, Options: opts})
			continue
		}
		if spread > 0 && c.rng.IntN(3) == 0 {
			opts = append(opts, client.IdempotencyKey(r.idempotencyKey(key)))
		}
		puts.Go(func() {
			time.Sleep(delay)
			began := r.Now()
			_, err := c.Put(ctx, key, nil, opts...)
			r.record(c, key, began, err)
		})
	}
	began := r.Now()
	results, _ := c.PutMany(ctx, many)
	r.Add(CountMany, len(many))
	for i, res := range results {
		r.record(c, many[i].Key, began, res.Err)
	}
	puts.Wait()
}

// transact creates a key by a transaction, every second time with an idempotency key.
func (r *receipts) transact(ctx context.Context, c *worker, key string) {
	var opts []client.TxnOption
	if c.rng.IntN(2) == 0 {
		opts = append(opts, client.ExactlyOnce())
	}
	began := r.Now()
	_, err := c.Transact(ctx, client.NewTxn(opts...).IfAbsent(key).Put(key, nil))
	r.record(c, key, began, err)
}

func (r *receipts) record(c *worker, key string, began time.Duration, err error) {
	line := r.request(c, "put of a new key", began, err, "%s", key)
	if errors.Is(err, client.ErrConditionFailed) {
		r.Fail("the only put of %s has met its own effect: %v", key, err)
	}
	r.lock.Lock()
	defer r.lock.Unlock()
	r.ended[key] = receipt{outcomeOf(err), r.Now(), line}
}

func (r *receipts) readAll(ctx context.Context, c *worker) error {
	began := r.Now()
	values, err := ListValues(ctx, c.Client, receiptPrefix)
	if err == nil {
		r.sawSnapshot(values, began, r.Now())
	}
	return err
}

// ListValues lists the keys with a prefix, with their values.
func ListValues(ctx context.Context, c *client.Client, prefix string) (map[string][]byte, error) {
	values := map[string][]byte{}
	for item, err := range c.List(ctx, client.ListOptions{Prefix: prefix}) {
		if err != nil {
			return nil, err
		}
		values[item.Key] = item.Value
	}
	return values, nil
}

func (r *receipts) sawSnapshot(values map[string][]byte, began, _ time.Duration) {
	r.lock.Lock()
	defer r.lock.Unlock()
	for key, put := range r.ended {
		switch _, exists := values[key]; {
		case exists && put.outcome == serial.Aborted:
			r.Fail("%s exists, but its put was reported as failed:\n%s", key, put.line)
		case !exists && put.outcome == serial.Committed && put.end < began:
			r.Fail("%s is missing at %v, but its put was acknowledged:\n%s", key, began, put.line)
		}
	}
}

func (r *receipts) check() {}
