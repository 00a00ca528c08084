//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/txn/serial"
)

const (
	receiptPrefix = "receipt/"
	volley        = 8    // puts of one step
	maxReceipts   = 1500 // in a run
)

// receipts checks keys that one request creates and nobody changes. The next write to a register hides what the last one did, but
// here every write shows that was repeated, lost, or wrongly reported as failed. They leave in volleys, so that faults meet some.
type receipts struct {
	*trace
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

func newReceipts(t *trace, s shape) *receipts {
	return &receipts{trace: t, spread: 4*s.latency + s.fsync, ended: map[string]receipt{}}
}

func (r *receipts) setUp(context.Context, *worker) error { return nil }

func (r *receipts) step(ctx context.Context, c *worker) {
	r.lock.Lock()
	first := r.last
	r.last += volley
	r.lock.Unlock()
	var puts sync.WaitGroup
	var many []client.KeyValue
	spread, inBatch := pick(c.rng, 0, r.spread, r.spread), c.rng.IntN(3) == 0 && c.direct() // the client merges puts that begin together
	for i := first; i < min(first+volley, maxReceipts); i++ {
		key, delay, opts := fmt.Sprint(receiptPrefix, i), between(c.rng, 0, spread), []client.PutOption{client.IfAbsent()}
		if inBatch {
			many = append(many, client.KeyValue{Key: key, Options: opts})
			continue
		}
		if spread > 0 && c.rng.IntN(3) == 0 {
			opts = append(opts, client.IdempotencyKey(key))
		}
		puts.Go(func() {
			time.Sleep(delay)
			began := r.now()
			_, err := c.Put(ctx, key, nil, opts...)
			r.record(c, key, began, err)
		})
	}
	began := r.now()
	results, _ := c.PutMany(ctx, many)
	r.add(countMany, len(many))
	for i, res := range results {
		r.record(c, many[i].Key, began, res.Err)
	}
	puts.Wait()
}

func (r *receipts) record(c *worker, key string, began time.Duration, err error) {
	line := r.request(c, "put of a new key", began, err, "%s", key)
	if errors.Is(err, client.ErrConditionFailed) {
		r.fail("the only put of %s has met its own effect: %v", key, err)
	}
	r.lock.Lock()
	defer r.lock.Unlock()
	r.ended[key] = receipt{outcomeOf(err), r.now(), line}
}

func (r *receipts) readAll(ctx context.Context, c *worker) error {
	values, began := map[string][]byte{}, r.now()
	for item, err := range c.List(ctx, client.ListOptions{Prefix: receiptPrefix}) {
		if err != nil {
			return err
		}
		values[item.Key] = item.Value
	}
	r.sawSnapshot(values, began, r.now())
	return nil
}

func (r *receipts) sawSnapshot(values map[string][]byte, began, _ time.Duration) {
	r.lock.Lock()
	defer r.lock.Unlock()
	for key, put := range r.ended {
		switch _, exists := values[key]; {
		case exists && put.outcome == serial.Aborted:
			r.fail("%s exists, but its put was reported as failed:\n%s", key, put.line)
		case !exists && put.outcome == serial.Committed && put.end < began:
			r.fail("%s is missing at %v, but its put was acknowledged:\n%s", key, began, put.line)
		}
	}
}

func (r *receipts) check() {}
