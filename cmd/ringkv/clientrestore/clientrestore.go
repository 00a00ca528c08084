// Package clientrestore runs a restore into a live cluster through the SDK. It can replace keys, which a node's import cannot, and it needs
// nothing of the nodes but ordinary requests. Package liverestore has the rules.
package clientrestore

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// workers is twice a node's number, because each request has a round trip more.
	workers = 128
	// pageKeys and pageBytes limit a page of entries. Each worker holds one.
	pageKeys  = 500
	pageBytes = 1 << 20
	// retryFor is for how long a request is retried, as a batch of client.Import is.
	retryFor   = time.Minute
	retryPause = 200 * time.Millisecond
)

// Options describe a restore. Package liverestore documents the fields.
type Options struct {
	Prefix, Into, BackupPrefix string
	Overwrite                  bool
	Restarted                  func(key string)
	Unreadable                 func(key string) bool
}

// Check is liverestore.Check. backup yields all keys of the backup under their own names, each time from the start.
func Check(ctx context.Context, c *client.Client, backup iter.Seq2[client.Item, error], o Options) error {
	return liverestore.Check(ctx, o.config(c), restoredItems(backup))
}

// Run restores items, which have their new keys. The result has no count of bytes, and is valid after an error too.
func Run(ctx context.Context, c *client.Client, items iter.Seq2[client.Item, error], o Options) (_ liverestore.Result, err error) {
	cfg := o.config(c)
	if cfg.Batcher, err = newBatcher(ctx, c); err != nil {
		return liverestore.Result{}, err
	}
	res, err := liverestore.Run(ctx, cfg, restoredItems(items))
	res.Bytes = 0
	return res, err
}

func (o *Options) config(c *client.Client) liverestore.Config {
	cfg := liverestore.Config{
		Cluster: cluster{c}, Workers: workers,
		Prefix: o.Prefix, Into: o.Into, BackupPrefix: o.BackupPrefix, Restarted: o.Restarted, Unreadable: o.Unreadable,
	}
	if o.Overwrite {
		cfg.Overwrite = cluster{c}
	}
	return cfg
}

func restoredItems(items iter.Seq2[client.Item, error]) iter.Seq2[liverestore.Item, error] {
	return func(yield func(liverestore.Item, error) bool) {
		for it, err := range items {
			if !yield(restoredItem(&it), err) {
				return
			}
		}
	}
}

func restoredItem(it *client.Item) liverestore.Item {
	return liverestore.Item{
		Key: it.Key, Value: it.Value, ContentType: keyformat.JoinMediaType(it.ContentType, it.ContentEncoding),
		TTL: min(it.TTL, api.MaxTTL), Version: uint64(it.Version),
	}
}

// cluster implements liverestore.Cluster and liverestore.Overwriter.
type cluster struct{ c *client.Client }

// Get implements liverestore.Cluster.
func (c cluster) Get(ctx context.Context, key string) (liverestore.Item, error) {
	it, err := retry(ctx, func() (client.Item, error) { return c.c.Get(ctx, key) })
	if errors.Is(err, client.ErrNotFound) {
		return liverestore.Item{}, nil
	}
	return restoredItem(&it), err
}

// List implements liverestore.Cluster.
func (c cluster) List(ctx context.Context, prefix, start, end string) ([]liverestore.Item, string, error) {
	var next string
	page, err := retry(ctx, func() (page []liverestore.Item, err error) {
		page, next, err = c.listPage(ctx, prefix, start, end)
		return page, err
	})
	return page, next, err
}

func (c cluster) listPage(ctx context.Context, prefix, start, end string) (page []liverestore.Item, next string, _ error) {
	size := 0
	for it, err := range c.c.List(ctx, client.ListOptions{Prefix: prefix, Start: start, End: end, PageSize: pageKeys}) {
		if err != nil {
			return nil, "", err
		}
		page = append(page, restoredItem(&it))
		size += len(it.Value)
		if len(page) == pageKeys || size >= pageBytes {
			return page, it.Key + "\x00", nil
		}
	}
	return page, "", nil
}

// Names implements liverestore.Cluster.
func (c cluster) Names(ctx context.Context, folder string, limit int) ([]string, error) {
	names, err := retry(ctx, func() (names []string, _ error) {
		for it, err := range c.c.List(ctx, client.ListOptions{Prefix: folder, Delimiter: "/", KeysOnly: true, Limit: limit}) {
			if err != nil {
				return nil, err
			}
			names = append(names, it.Key)
		}
		return names, nil
	})
	if errors.Is(err, client.ErrForbidden) {
		return nil, nil
	}
	return names, err
}

// Create implements liverestore.Cluster.
func (c cluster) Create(ctx context.Context, items iter.Seq2[liverestore.Item, error]) (liverestore.Counts, error) {
	return c.write(ctx, items, client.ImportOptions{IfAbsent: true})
}

// Replace implements liverestore.Overwriter. Import sends the batches of a partition one after the other.
func (c cluster) Replace(ctx context.Context, items iter.Seq2[liverestore.Item, error]) (liverestore.Counts, error) {
	return c.write(ctx, items, client.ImportOptions{})
}

func (c cluster) write(ctx context.Context, items iter.Seq2[liverestore.Item, error], o client.ImportOptions) (liverestore.Counts, error) {
	begun := false
	converted := func(yield func(client.Item, error) bool) {
		begun = true
		for it, err := range items {
			if !yield(client.Item{Key: it.Key, Value: it.Value, ContentType: it.ContentType, TTL: it.TTL}, err) {
				return
			}
		}
	}
	var failed error // after the first item, which cannot be taken again. Import retries its batches itself, but not its request for the ring
	done, err := retry(ctx, func() (client.ImportResult, error) {
		done, err := c.c.Import(ctx, converted, o)
		if begun {
			failed, err = err, nil
		}
		return done, err
	})
	return liverestore.Counts{Keys: uint64(done.Written), Skipped: uint64(done.Existed)}, cmp.Or(err, failed)
}

// Swap implements liverestore.Cluster. Unlike a batch of Import, it is no background transaction: a node would delay each of those for
// the restore's own reads.
func (c cluster) Swap(ctx context.Context, it liverestore.Item, version uint64, entries ...liverestore.Item) (bool, error) {
	txn := client.NewTxn()
	if version == 0 {
		txn.IfAbsent(it.Key)
	} else {
		txn.IfVersion(it.Key, api.Version(version))
	}
	addPut(txn, it)
	for _, e := range entries {
		addPut(txn.IfAbsent(e.Key), e)
	}
	return c.commit(ctx, txn)
}

// Raise implements liverestore.Overwriter.
func (c cluster) Raise(ctx context.Context, it liverestore.Item, limit int64) (bool, error) {
	return c.commit(ctx, addPut(client.NewTxn().IfNumber(it.Key, client.AtMost(limit-1)), it))
}

// commit reports whether the conditions of a transaction have held.
func (c cluster) commit(ctx context.Context, txn *client.Txn) (bool, error) {
	_, err := retry(ctx, func() (*client.TxnResult, error) { return c.c.Transact(ctx, txn) }) // the condition prevents a second write
	if errors.Is(err, client.ErrConditionFailed) || errors.Is(err, client.ErrConflict) {
		return false, nil
	}
	return err == nil, err
}

func addPut(t *client.Txn, it liverestore.Item) *client.Txn {
	var life []client.Lifetime
	if it.TTL > 0 {
		life = append(life, client.TTL(it.TTL))
	}
	return t.PutAs(it.Key, it.ContentType, it.Value, life...)
}

// retry calls request until the cluster is available, for up to retryFor. The SDK gives up after a few attempts, which a restart outlasts.
func retry[T any](ctx context.Context, request func() (T, error)) (T, error) {
	for until := time.Now().Add(retryFor); ; {
		result, err := request()
		if !isTemporary(err) || time.Now().After(until) || !routine.Sleep(ctx, retryPause) {
			return result, err
		}
	}
}

func isTemporary(err error) bool {
	if errors.Is(err, client.ErrConflict) { // commit handles it
		return false
	}
	answer, answered := errors.AsType[*api.Problem](err)
	return errors.Is(err, api.ErrUnavailable) || errors.Is(err, api.ErrUnknownOutcome) || answered && answer.Retryable
}
