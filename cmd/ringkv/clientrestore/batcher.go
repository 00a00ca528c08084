package clientrestore

import (
	"context"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/ring"
)

// batcher implements liverestore.Batcher.
type batcher struct {
	c    *client.Client
	ring *ring.Ring
}

func newBatcher(ctx context.Context, c *client.Client) (batcher, error) {
	layout, err := c.Ring(ctx)
	if err != nil {
		return batcher{}, err
	}
	r, err := ring.New(len(layout.Partitions))
	return batcher{c, r}, err
}

// Partition implements liverestore.Batcher.
func (b batcher) Partition(key string) int { return int(b.ring.Partition([]byte(key))) }

// WriteBatch implements liverestore.Batcher. It drops errors: a cluster may lack ranges, and the requests for a single key report the others.
func (b batcher) WriteBatch(ctx context.Context, items []liverestore.Item, overwrite bool) (done liverestore.Counts, rest []liverestore.Item) {
	for len(items) > 0 {
		_, err := b.c.Transact(ctx, batchTxn(items, overwrite))
		if err == nil {
			done.Keys = uint64(len(items))
			return done, rest
		}
		failed, ok := errors.AsType[*api.TxnFailedError](err)
		if !ok {
			break
		}
		var again []liverestore.Item
		for _, it := range items {
			switch {
			case slices.ContainsFunc(failed.Failed, func(f api.TxnFailure) bool { return string(f.Prefix) == it.Key+"/" }):
				rest = append(rest, it)
			case slices.ContainsFunc(failed.Failed, func(f api.TxnFailure) bool { return f.In == api.SectionIf && string(f.Key) == it.Key }):
				done.Skipped++
			default:
				again = append(again, it)
			}
		}
		if len(again) == len(items) {
			break
		}
		items = again
	}
	return done, append(rest, items...)
}

func batchTxn(items []liverestore.Item, overwrite bool) *client.Txn {
	t := client.NewTxn()
	for _, it := range items {
		t.IfEmpty(client.Range{Prefix: it.Key + "/", Start: client.EntryKey(it.Key, 1), End: it.Key + "/:"}) // the colon follows the digits
		if !overwrite {
			t.IfAbsent(it.Key)
		}
		addPut(t, it)
	}
	return t
}
