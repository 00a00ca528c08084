package workload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

const (
	oldPrefix   = "old/"
	oldKeyCount = 120
)

// oldKeys checks keys that are written once, before the first fault. They come to lie in the engine's tables, and travel in snapshots.
type oldKeys struct{ *run }

func oldKey(i int) string   { return fmt.Sprintf("%s%03d", oldPrefix, i) }
func oldValue(i int) []byte { return valueOf(uint64(i), 8<<(i%7)) }

func (o *oldKeys) setUp(ctx context.Context, c *worker) error {
	txn := client.NewTxn()
	for i := range oldKeyCount {
		txn.Put(oldKey(i), oldValue(i))
	}
	_, err := c.Transact(ctx, txn)
	return err
}

func (o *oldKeys) step(ctx context.Context, c *worker) {
	if c.rng.IntN(3) == 0 {
		_ = o.readAll(ctx, c)
		return
	}
	i, began := c.rng.IntN(oldKeyCount), o.Now()
	item, err := c.Get(ctx, oldKey(i))
	o.request(c, "get of an old key", began, err, "%s", oldKey(i))
	if err == nil || errors.Is(err, client.ErrNotFound) {
		o.compare(i, item.Value)
	}
}

func (o *oldKeys) compare(i int, value []byte) {
	if want := oldValue(i); !bytes.Equal(value, want) {
		o.Fail("%s has %d bytes that are not the %d that were written", oldKey(i), len(value), len(want))
	}
}

func (o *oldKeys) readAll(ctx context.Context, c *worker) error {
	i, began := 0, o.Now()
	for item, err := range c.List(ctx, client.ListOptions{Prefix: oldPrefix, PageSize: pick(c.rng, 50, 500)}) {
		if err != nil {
			o.request(c, "list", began, err, "%d keys", i)
			return err
		}
		if item.Key != oldKey(i) {
			o.Fail("the listing has %q in place of %s", item.Key, oldKey(i))
			return nil
		}
		o.compare(i, item.Value)
		i++
	}
	if o.request(c, "list", began, nil, "%d keys", i); i != oldKeyCount {
		o.Fail("the listing has %d keys, want %d", i, oldKeyCount)
	}
	return nil
}

func (o *oldKeys) sawSnapshot(values map[string][]byte, _, _ time.Duration) {
	for i := range oldKeyCount {
		o.compare(i, values[oldKey(i)])
	}
}

func (o *oldKeys) check() {}
