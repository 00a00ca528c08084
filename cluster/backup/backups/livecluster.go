package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/batches"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/txn"
)

const (
	importJournals = 64               // that are written at the same time; more at a distance, see readsAtOnce
	importRetries  = 30 * time.Second // for one request

	// importKeys is how many keys are written at the same time; more at a distance too. No admission limits them, and the
	// requests of clients wait behind them in the log.
	importKeys = 1024

	// importPageKeys and importPageBytes limit a page of entries. Each journal in progress holds one.
	importPageKeys  = 500
	importPageBytes = 64 << 10
)

// Transactor runs transactions. The coordinator in package txn/service is one.
type Transactor interface {
	Transact(ctx context.Context, r *txn.Request) (*txn.Outcome, error)
}

// SetTransactor gives imports the coordinator of their transactions.
func (r *Restorer) SetTransactor(t Transactor) { r.txns.Store(t) }

// liveCluster implements liverestore.Cluster for one import.
type liveCluster struct {
	cfg      *Config
	txns     Transactor // nil if the node coordinates no transactions
	roomKeys int64
	room     *semaphore.Weighted // roomKeys, shared by all transactions
}

func (r *Restorer) newLiveCluster() *liveCluster {
	txns, _ := r.txns.Load().(Transactor)
	roomKeys := int64(importKeys * r.cfg.readsAtOnce())
	return &liveCluster{cfg: &r.cfg, txns: txns, roomKeys: roomKeys, room: semaphore.NewWeighted(roomKeys)}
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
	send := func(batch []liverestore.Item) error {
		created, err := c.create(ctx, batch)
		for _, it := range created {
			size.Add(uint64(len(it.Key) + len(it.Value)))
		}
		written.Add(uint64(len(created)))
		if err == nil {
			skipped.Add(uint64(len(batch) - len(created)))
		}
		return err
	}
	partitions := c.cfg.Router.Ring()
	locate := func(it liverestore.Item) (int, int) {
		return int(partitions.Partition([]byte(it.Key))), len(it.Key) + len(it.Value)
	}
	err := batches.Send(partitions.Partitions(), locate, send, func(add func(liverestore.Item) error) error {
		for it, err := range items {
			if err == nil {
				err = add(it)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return liverestore.Counts{Keys: written.Load(), Bytes: size.Load(), Skipped: skipped.Load()}, err
}

// create writes those items of one partition whose keys are absent, and returns them. A refusal names the keys that exist, and the next
// transaction leaves those out. If all exist after an unknown outcome, the attempt before has probably written them.
func (c *liveCluster) create(ctx context.Context, batch []liverestore.Item) (created []liverestore.Item, _ error) {
	for len(batch) > 1 {
		outcome, unsure, err := c.transact(ctx, createRequest(batch))
		switch {
		case err != nil:
			return nil, err
		case outcome.Decision == command.DecideThen, unsure && len(outcome.Failed) == len(batch):
			return batch, nil
		case len(outcome.Failed) == 0 || outcome.Failed[0].In != txn.InIf:
			return nil, cmp.Or(outcome.Protected(), fmt.Errorf("the transaction with the key %q has failed", batch[0].Key))
		}
		batch = slices.Clone(batch)
		for _, f := range slices.Backward(outcome.Failed) {
			batch = slices.Delete(batch, int(f.Index), int(f.Index)+1)
		}
	}
	if len(batch) == 0 {
		return nil, nil
	}
	ok, unsure, err := c.put(ctx, batch[0]) // its value may be too large for a transaction
	if err != nil || !ok && !unsure {
		return nil, err
	}
	return batch, nil
}

// createRequest returns the transaction that writes items if all their keys are absent. Its conditions are in the order of the items.
func createRequest(items []liverestore.Item) *txn.Request {
	r := &txn.Request{If: make([]command.TxnCondition, len(items)), Then: make([]command.TxnOp, len(items))}
	for i, it := range items {
		key := []byte(it.Key)
		r.If[i] = command.TxnCondition{Test: command.TestAbsent, Key: key}
		r.Then[i] = command.TxnOp{Kind: command.OpPut, Key: key, Value: it.Value, ContentType: []byte(it.ContentType)}
		if it.TTL > 0 {
			r.Then[i].TTL = command.Millis(it.TTL.Milliseconds()) + 1 // the clock of a partition is rounded down
		}
	}
	return r
}

// Extend implements liverestore.Cluster.
func (c *liveCluster) Extend(ctx context.Context, counter liverestore.Item, entries []liverestore.Item) (bool, error) {
	outcome, _, err := c.transact(ctx, c.extendRequest(counter, entries))
	if len(entries) != 1 || !errors.Is(err, txn.ErrTooLarge) {
		return err == nil && outcome.Decision == command.DecideThen, err
	}
	if counter.Version == 0 { // a put has written this entry, which is too large for a transaction
		if ok, err := c.Extend(ctx, counter, nil); !ok {
			return false, err
		}
	}
	ok, _, err := c.put(ctx, entries[0])
	return ok, err
}

func (c *liveCluster) extendRequest(counter liverestore.Item, entries []liverestore.Item) *txn.Request {
	protects := c.cfg.Level() >= feature.ProtectedKeys
	if counter.Version == 0 {
		r := createRequest(append([]liverestore.Item{counter}, entries...))
		r.Managed = protects
		return r
	}
	r, key := createRequest(entries), []byte(counter.Key)
	number, _ := counter.Number()
	r.If = append(r.If, command.TxnCondition{Test: command.TestBounds, Key: key, Min: &number})
	if protects && keyformat.IsProtected(counter.ContentType) {
		r.If = append(r.If, command.TxnCondition{Test: command.TestContentType, Key: key, Value: []byte(counter.ContentType)})
	}
	return r
}

// transact runs a transaction whose conditions keep a retry from writing twice. unsure is as in retry.
func (c *liveCluster) transact(ctx context.Context, r *txn.Request) (outcome *txn.Outcome, unsure bool, err error) {
	if c.txns == nil {
		return nil, false, fmt.Errorf("%w: this node does not run transactions yet", router.ErrUnavailable)
	}
	weight := min(int64(len(r.Then)), c.roomKeys)
	if err := c.room.Acquire(ctx, weight); err != nil {
		return nil, false, err
	}
	defer c.room.Release(weight)
	unsure, err = retry(ctx, func(ctx context.Context) (err error) {
		outcome, err = c.txns.Transact(ctx, r)
		return asWriteError(err)
	})
	return outcome, unsure, err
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
