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
	// pageKeys and pageBytes limit a page of entries. Each worker holds one.
	pageKeys  = 500
	pageBytes = 1 << 20
	// retryFor is for how long a request is retried, as a batch of client.Import is.
	retryFor   = time.Minute
	retryPause = 200 * time.Millisecond
)

// cluster implements liverestore.Cluster.
type cluster struct {
	c        *client.Client
	write    client.ImportOptions
	protects bool // it has feature.ProtectedKeys
}

// Get implements liverestore.Cluster.
func (c *cluster) Get(ctx context.Context, key string) (liverestore.Item, error) {
	it, err := Retry(ctx, func() (client.Item, error) { return c.c.Get(ctx, key) })
	if errors.Is(err, client.ErrNotFound) {
		return liverestore.Item{}, nil
	}
	return ItemOf(&it), err
}

// List implements liverestore.Cluster.
func (c *cluster) List(ctx context.Context, prefix, start string) (_ []liverestore.Item, next string, _ error) {
	page, err := Retry(ctx, func() (page []liverestore.Item, _ error) {
		size := 0
		for it, err := range c.c.List(ctx, client.ListOptions{Prefix: prefix, Start: start, PageSize: pageKeys}) {
			if err != nil {
				return nil, err
			}
			page = append(page, ItemOf(&it))
			size += len(it.Value)
			if len(page) == pageKeys || size >= pageBytes {
				next = it.Key + "\x00"
				break
			}
		}
		return page, nil
	})
	return page, next, err
}

// Write implements liverestore.Cluster.
func (c *cluster) Write(ctx context.Context, items iter.Seq2[liverestore.Item, error], refused func(string)) (liverestore.Counts, error) {
	o := c.write
	o.OnProtected = refused
	begun := false
	converted := func(yield func(client.Item, error) bool) {
		begun = true
		for it, err := range items {
			if !yield(client.Item{Key: it.Key, Value: it.Value, ContentType: it.ContentType, TTL: it.TTL, Version: api.Version(it.Version)}, err) {
				return
			}
		}
	}
	var failed error // after the first item, which cannot be taken again. Import retries its batches itself, but not its request for the ring
	done, err := Retry(ctx, func() (client.ImportResult, error) {
		done, err := c.c.Import(ctx, converted, o)
		if begun {
			failed, err = err, nil
		}
		return done, err
	})
	if errors.Is(failed, client.ErrRestoreIncomplete) {
		failed = nil
	}
	return liverestore.Counts{Keys: uint64(done.Written), Skipped: uint64(done.Existed + done.Equal)}, cmp.Or(err, failed)
}

// Extend implements liverestore.Cluster. Unlike a batch of Import, it is no bulk work, which would yield to the restore's own reads.
func (c *cluster) Extend(ctx context.Context, counter liverestore.Item, entries []liverestore.Item) (bool, error) {
	var options []client.TxnOption
	if c.protects && counter.Version == 0 {
		options = append(options, client.Managed())
	}
	txn := client.NewTxn(options...)
	if counter.Version == 0 {
		txn.IfAbsent(counter.Key).PutAs(counter.Key, counter.ContentType, counter.Value)
	} else {
		number, _ := counter.Number()
		txn.IfNumber(counter.Key, client.AtLeast(number))
		if c.protects && keyformat.IsProtected(counter.ContentType) {
			txn.IfContentType(counter.Key, counter.ContentType)
		}
	}
	for _, e := range entries {
		txn.IfAbsent(e.Key).PutAs(e.Key, e.ContentType, e.Value, client.TTL(e.TTL))
	}
	return Retry(ctx, func() (bool, error) { // the conditions prevent a second write
		_, err := c.c.Transact(ctx, txn)
		if errors.Is(err, client.ErrConditionFailed) || errors.Is(err, client.ErrConflict) {
			return false, nil
		}
		return err == nil, err
	})
}

// Retry calls request until the cluster is available, for up to retryFor. The SDK gives up after a few attempts, which a restart outlasts.
// A request must be safe to repeat after an unknown outcome.
func Retry[T any](ctx context.Context, request func() (T, error)) (T, error) {
	for until := time.Now().Add(retryFor); ; {
		result, err := request()
		answer, answered := errors.AsType[*api.Problem](err)
		temporary := errors.Is(err, api.ErrUnavailable) || errors.Is(err, api.ErrUnknownOutcome) || answered && answer.Retryable
		if !temporary || time.Now().After(until) || !routine.Sleep(ctx, retryPause) {
			return result, err
		}
	}
}
