package backups

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/txn"
)

const (
	importWriters = 64               // keys that are written at the same time; more at a distance, see readsAtOnce
	importBytes   = 8 << 20          // of their values
	importRetries = 30 * time.Second // for one request

	// importTxnKeys is how many keys of transactions take the place of one writer. No admission limits them, and the requests of clients
	// wait behind them in the log.
	importTxnKeys = 16

	// importPageKeys and importPageBytes limit a page of entries. Each journal in progress holds one.
	importPageKeys  = 500
	importPageBytes = 64 << 10
)

// Transactor runs transactions. The coordinator in package txn/service is one.
type Transactor interface {
	Transact(ctx context.Context, r *txn.Request) (*txn.Outcome, error)
}

// SetTransactor lets imports write the counter of a journal together with its entries.
func (r *Restorer) SetTransactor(t Transactor) { r.txns.Store(t) }

// liveCluster implements liverestore.Cluster for one import.
type liveCluster struct {
	cfg     *Config
	txns    Transactor // nil if the node coordinates no transactions
	writers int
	room    *semaphore.Weighted // importBytes, shared by all writes
}

func (r *Restorer) newLiveCluster() *liveCluster {
	txns, _ := r.txns.Load().(Transactor)
	return &liveCluster{cfg: &r.cfg, txns: txns, writers: importWriters * r.cfg.readsAtOnce(), room: semaphore.NewWeighted(importBytes)}
}

// Get implements liverestore.Cluster.
func (c *liveCluster) Get(ctx context.Context, key string) (liverestore.Item, error) {
	var it keys.Item
	_, err := retry(ctx, func(ctx context.Context) (err error) {
		it, err = c.cfg.Store.Get(ctx, []byte(key), false)
		return err
	})
	if errors.Is(err, engine.ErrNotFound) {
		return liverestore.Item{}, nil
	}
	return liveItem(&it), err
}

func liveItem(it *keys.Item) liverestore.Item {
	return liverestore.Item{Key: string(it.Key), Value: it.Value, ContentType: it.ContentType, TTL: it.TTL, Version: uint64(it.Version)}
}

// List implements liverestore.Cluster.
func (c *liveCluster) List(ctx context.Context, prefix, start string) ([]liverestore.Item, string, error) {
	page, err := c.list(ctx, listing.List{
		Prefix: []byte(prefix), Start: []byte(start), End: codec.PrefixEnd([]byte(prefix)), Limit: importPageKeys, MaxBytes: importPageBytes,
	})
	items := make([]liverestore.Item, len(page.Items))
	for i := range items {
		items[i] = liveItem(&page.Items[i])
	}
	return items, string(page.Next), err
}

func (c *liveCluster) list(ctx context.Context, list listing.List) (page listing.Page, err error) {
	_, err = retry(ctx, func(ctx context.Context) (err error) {
		page, err = c.cfg.Lister.List(ctx, list)
		return err
	})
	return page, err
}

// Write implements liverestore.Cluster. It replaces no key, so it meets no protected one.
func (c *liveCluster) Write(ctx context.Context, items iter.Seq2[liverestore.Item, error], _ func(string)) (liverestore.Counts, error) {
	var written, size, skipped atomic.Uint64
	g, ctx := errgroup.WithContext(ctx)
	create := func(it liverestore.Item) error {
		ok, unsure, err := c.put(ctx, it)
		switch {
		case err != nil:
		case ok || unsure: // a retry finds the key that an earlier attempt has written
			written.Add(1)
			size.Add(uint64(len(it.Key) + len(it.Value)))
		default:
			skipped.Add(1)
		}
		return err
	}
	g.Go(func() error {
		for it, err := range items {
			weight := int64(min(max(len(it.Value), importBytes/c.writers), importBytes))
			if err == nil {
				err = c.room.Acquire(ctx, weight)
			}
			if err != nil {
				return err
			}
			g.Go(func() error {
				defer c.room.Release(weight)
				return create(it)
			})
		}
		return nil
	})
	err := g.Wait()
	return liverestore.Counts{Keys: written.Load(), Bytes: size.Load(), Skipped: skipped.Load()}, err
}

// Extend implements liverestore.Cluster.
func (c *liveCluster) Extend(ctx context.Context, counter liverestore.Item, entries []liverestore.Item) (bool, error) {
	if c.txns == nil {
		return false, fmt.Errorf("%w: this node does not run transactions yet", router.ErrUnavailable)
	}
	ok, err := c.transact(ctx, c.extendRequest(counter, entries))
	if len(entries) != 1 || !errors.Is(err, txn.ErrTooLarge) {
		return ok, err
	}
	if counter.Version == 0 { // a put has written this entry, which is too large for a transaction
		if ok, err := c.Extend(ctx, counter, nil); !ok {
			return false, err
		}
	}
	ok, _, err = c.put(ctx, entries[0])
	return ok, err
}

func (c *liveCluster) extendRequest(counter liverestore.Item, entries []liverestore.Item) *txn.Request {
	var r txn.Request
	protects := c.cfg.Level() >= feature.ProtectedKeys
	if key := []byte(counter.Key); counter.Version == 0 {
		entries, r.Managed = append([]liverestore.Item{counter}, entries...), protects
	} else {
		number, _ := counter.Number()
		r.If = append(r.If, command.TxnCondition{Test: command.TestBounds, Key: key, Min: &number})
		if protects && keyformat.IsProtected(counter.ContentType) {
			r.If = append(r.If, command.TxnCondition{Test: command.TestContentType, Key: key, Value: []byte(counter.ContentType)})
		}
	}
	for _, w := range entries {
		key := []byte(w.Key)
		r.If = append(r.If, command.TxnCondition{Test: command.TestAbsent, Key: key})
		put := command.TxnOp{Kind: command.OpPut, Key: key, Value: w.Value, ContentType: []byte(w.ContentType)}
		if w.TTL > 0 {
			put.TTL = command.Millis(w.TTL.Milliseconds()) + 1 // the clock of a partition is rounded down
		}
		r.Then = append(r.Then, put)
	}
	return &r
}

// transact reports whether the conditions of a transaction have held. They also keep a retry from writing twice.
func (c *liveCluster) transact(ctx context.Context, r *txn.Request) (ok bool, err error) {
	weight := min(int64(len(r.Then)*importBytes/(c.writers*importTxnKeys)), importBytes)
	if err := c.room.Acquire(ctx, weight); err != nil {
		return false, err
	}
	defer c.room.Release(weight)
	_, err = retry(ctx, func(ctx context.Context) error {
		outcome, err := c.txns.Transact(ctx, r)
		ok = err == nil && outcome.Decision == command.DecideThen
		return asWriteError(err)
	})
	return ok, err
}

// asWriteError adds to the error of a transaction the sentinel that the write of a single key would return.
func asWriteError(err error) error {
	var sentinel error
	switch {
	case err == nil || errors.Is(err, txn.ErrTooLarge):
		return err
	case errors.Is(err, txn.ErrUnknownOutcome):
		sentinel = router.ErrUnknownOutcome
	case errors.Is(err, txn.ErrDiskFull):
		sentinel = diskspace.ErrFull
	case errors.Is(err, txn.ErrSuspended):
		sentinel = worker.ErrSuspended
	case errors.Is(err, txn.ErrUpgradePending):
		sentinel = keys.ErrUpgradePending
	default:
		sentinel = router.ErrUnavailable
	}
	return fmt.Errorf("%w: %s", sentinel, err.Error())
}

// put writes a key if it is absent.
func (c *liveCluster) put(ctx context.Context, it liverestore.Item) (ok, unsure bool, err error) {
	w := keys.Write{Key: []byte(it.Key), Value: it.Value, ContentType: it.ContentType, TTL: it.TTL}
	w.Cond.IfNoneMatchAny = true
	unsure, err = retry(ctx, func(ctx context.Context) error {
		_, _, err := c.cfg.Store.Write(ctx, w)
		return err
	})
	if errors.As(err, new(*keys.ConditionError)) {
		return false, unsure, nil
	}
	return err == nil, unsure, err
}

// retry calls request until its error is not temporary, for up to importRetries. unsure says that the outcome of an attempt is unknown.
func retry(ctx context.Context, request func(context.Context) error) (unsure bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, importRetries)
	defer cancel()
	for {
		err = request(ctx)
		switch {
		case errors.Is(err, router.ErrUnknownOutcome):
			unsure = true
		case !errors.Is(err, router.ErrUnavailable) && !errors.Is(err, router.ErrOverloaded) && !errors.Is(err, worker.ErrLocked):
			return unsure, err
		}
		if !routine.Sleep(ctx, router.MaxPause) {
			return unsure, err
		}
	}
}
