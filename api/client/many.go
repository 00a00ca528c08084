package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
)

// GetManyResult is the result of one key of GetMany.
type GetManyResult struct {
	Item
	Err error // as from Get: ErrNotFound if the key does not exist
}

// GetMany reads any number of keys with few requests. It returns their results in the order of keys. Each key is read as by Get, at a
// moment of its own; a transaction reads several at one moment.
//
// Keys that fail are asked for again together, so Config.MaxAttempts counts for the whole call. A key that waits at its node, for a
// transaction or a new leader, delays the later requests to that node. The error is the first one in the results, other than ErrNotFound.
func (c *Client) GetMany(ctx context.Context, keys []string, opts ...GetOption) (_ []GetManyResult, err error) {
	ctx, o := c.observeBatch(ctx, "get many", "", len(keys))
	defer o.end(&err)
	calls, results := make([]*call, len(keys)), make([]GetManyResult, len(keys))
	for i, key := range keys {
		calls[i] = c.readCall("get", key, opts)
	}
	c.doMany(ctx, calls, func(i int, resp *response, err error) {
		if results[i].Err = err; err == nil {
			results[i].Item, results[i].Err = calls[i].item(resp)
		}
	})
	if i := slices.IndexFunc(results, func(r GetManyResult) bool { return r.Err != nil && !errors.Is(r.Err, ErrNotFound) }); i >= 0 {
		return results, results[i].Err
	}
	return results, nil
}

// KeyValue is one put of PutMany.
type KeyValue struct {
	Key     string
	Value   []byte
	Options []PutOption // after those of PutMany
}

// PutManyResult is the result of one put of PutMany.
type PutManyResult struct {
	PutResult
	Err error // as from Put
}

// PutMany stores any number of values with few requests. It returns their results in the order of puts. Each is stored as by Put, by itself
// and in no order with the others: some may fail while others succeed. A transaction stores all or none.
//
// Puts that fail are repeated as the keys of GetMany are. The error is the first ErrUnknownOutcome in the results, or else the first error.
func (c *Client) PutMany(ctx context.Context, puts []KeyValue, opts ...PutOption) (_ []PutManyResult, err error) {
	ctx, o := c.observeBatch(ctx, "put many", "", len(puts))
	defer o.end(&err)
	calls, results := make([]*call, len(puts)), make([]PutManyResult, len(puts))
	for i, p := range puts {
		calls[i] = c.putCall(p.Key, p.Value, slices.Concat(opts, p.Options)...)
	}
	c.doMany(ctx, calls, func(i int, resp *response, err error) {
		if results[i].Err = err; err == nil {
			results[i].PutResult, results[i].Err = calls[i].putResult(resp)
		}
	})
	var worst error
	for _, r := range results {
		if errors.Is(r.Err, ErrUnknownOutcome) {
			return results, r.Err
		}
		worst = cmp.Or(worst, r.Err)
	}
	return results, worst
}
