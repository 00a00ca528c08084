//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

const (
	archivePrefix = "archive/"
	archived      = 120
)

// archive checks keys that are written once, before the first fault. They come to lie in the engine's tables, and travel in snapshots.
type archive struct{ *trace }

func archiveKey(i int) string   { return fmt.Sprintf("%s%03d", archivePrefix, i) }
func archiveValue(i int) []byte { return valueOf(uint64(i), 8<<(i%7)) }

func (a *archive) setUp(ctx context.Context, c *worker) error {
	txn := client.NewTxn()
	for i := range archived {
		txn.Put(archiveKey(i), archiveValue(i))
	}
	_, err := c.Transact(ctx, txn)
	return err
}

func (a *archive) step(ctx context.Context, c *worker) {
	if c.rng.IntN(3) == 0 {
		_ = a.readAll(ctx, c)
		return
	}
	i, began := c.rng.IntN(archived), a.now()
	item, err := c.Get(ctx, archiveKey(i))
	a.request(c, "get of an old key", began, err, "%s", archiveKey(i))
	if err == nil || errors.Is(err, client.ErrNotFound) {
		a.compare(i, item.Value)
	}
}

func (a *archive) compare(i int, value []byte) {
	if want := archiveValue(i); !bytes.Equal(value, want) {
		a.fail("%s has %d bytes that are not the %d that were written", archiveKey(i), len(value), len(want))
	}
}

func (a *archive) readAll(ctx context.Context, c *worker) error {
	i, began := 0, a.now()
	for item, err := range c.List(ctx, client.ListOptions{Prefix: archivePrefix, PageSize: pick(c.rng, 50, 500)}) {
		if err != nil {
			a.request(c, "list", began, err, "%d keys", i)
			return err
		}
		if item.Key != archiveKey(i) {
			a.fail("the listing has %q in place of %s", item.Key, archiveKey(i))
			return nil
		}
		a.compare(i, item.Value)
		i++
	}
	if a.request(c, "list", began, nil, "%d keys", i); i != archived {
		a.fail("the listing has %d keys, want %d", i, archived)
	}
	return nil
}

func (a *archive) sawSnapshot(values map[string][]byte, _, _ time.Duration) {
	for i := range archived {
		a.compare(i, values[archiveKey(i)])
	}
}

func (a *archive) check() {}
