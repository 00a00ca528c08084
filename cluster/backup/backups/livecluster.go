package backups

import (
	"bytes"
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
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage"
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
func (c *liveCluster) List(ctx context.Context, prefix, start, end string) ([]liverestore.Item, string, error) {
	page, err := c.list(ctx, listing.List{
		Prefix: []byte(prefix), Start: []byte(start), End: []byte(end), Limit: importPageKeys, MaxBytes: importPageBytes,
	})
	items := make([]liverestore.Item, len(page.Items))
	for i := range items {
		items[i] = liveItem(&page.Items[i])
	}
	return items, string(page.Next), err
}

// Names implements liverestore.Cluster.
func (c *liveCluster) Names(ctx context.Context, folder string, limit int) (names []string, _ error) {
	folders := storage.Folders{Delimiter: "/", PrefixBytes: len(folder)}
	list := listing.List{
		Prefix: []byte(folder), Start: []byte(folder), End: storage.PastFolder([]byte(folder), false), MaxBytes: importPageBytes,
		KeysOnly: true, Delimiter: folders.Delimiter, PrefixBytes: folders.PrefixBytes,
	}
	for len(names) < limit {
		list.Limit = limit - len(names)
		page, err := c.list(ctx, list)
		for i := range page.Items {
			name := page.Items[i].Key
			if sub := folders.Of(name); sub != nil {
				name = sub
				if bytes.HasPrefix(page.Next, sub) {
					page.Next = storage.PastFolder(sub, false)
				}
			}
			names = append(names, string(name))
		}
		list.Start = page.Next
		if err != nil || page.Next == nil {
			return names, err
		}
	}
	return names, nil
}

func (c *liveCluster) list(ctx context.Context, list listing.List) (page listing.Page, err error) {
	_, err = retry(ctx, func(ctx context.Context) (err error) {
		page, err = c.cfg.Lister.List(ctx, list)
		return err
	})
	return page, err
}

// Create implements liverestore.Cluster.
func (c *liveCluster) Create(ctx context.Context, items iter.Seq2[liverestore.Item, error]) (liverestore.Counts, error) {
	var written, size, skipped atomic.Uint64
	g, ctx := errgroup.WithContext(ctx)
	create := func(it liverestore.Item) error {
		ok, unsure, err := c.put(ctx, it, 0)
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

// Swap implements liverestore.Cluster. It writes the keys one by one only if the node has no coordinator, or if an entry is so large
// that no append can have written it.
func (c *liveCluster) Swap(ctx context.Context, it liverestore.Item, version uint64, entries ...liverestore.Item) (bool, error) {
	if len(entries) > 0 && c.txns != nil {
		if ok, err := c.transact(ctx, swapRequest(it, version, entries)); !errors.Is(err, txn.ErrTooLarge) {
			return ok, err
		}
	}
	ok, _, err := c.put(ctx, it, command.Version(version))
	for i := 0; ok && i < len(entries); i++ {
		ok, _, err = c.put(ctx, entries[i], 0)
	}
	return ok, err
}

func swapRequest(it liverestore.Item, version uint64, entries []liverestore.Item) *txn.Request {
	var r txn.Request
	for _, w := range append([]liverestore.Item{it}, entries...) {
		key := []byte(w.Key)
		r.If = append(r.If, command.TxnCondition{Test: command.TestVersion, Key: key})
		put := command.TxnOp{Kind: command.OpPut, Key: key, Value: w.Value, ContentType: []byte(w.ContentType)}
		if w.TTL > 0 {
			put.TTL = command.Millis(w.TTL.Milliseconds()) + 1 // the clock of a partition is rounded down
		}
		r.Then = append(r.Then, put)
	}
	r.If[0].Want = command.Version(version)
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

// put writes a key if it has this version, or for 0 is absent.
func (c *liveCluster) put(ctx context.Context, it liverestore.Item, version command.Version) (ok, unsure bool, err error) {
	w := keys.Write{Key: []byte(it.Key), Value: it.Value, ContentType: it.ContentType, TTL: it.TTL}
	if version == 0 {
		w.Cond.IfNoneMatchAny = true
	} else {
		w.Cond.IfMatch = []command.Version{version}
	}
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
