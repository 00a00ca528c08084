package backups

import (
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/ringkv/ringkv/cluster/internal/keys"
	"github.com/ringkv/ringkv/cluster/internal/listing"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/backup/liverestore"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	importWriters = 64               // keys that are written at the same time; more at a distance, see readsAtOnce
	importBytes   = 8 << 20          // of their values
	importRetries = 30 * time.Second // for one request

	// importPageKeys and importPageBytes limit a page of entries. Each journal in progress holds one.
	importPageKeys  = 500
	importPageBytes = 64 << 10
)

// liveCluster implements liverestore.Cluster for one import.
type liveCluster struct {
	cfg     *Config
	writers int
	room    *semaphore.Weighted // importBytes, shared by all calls of Create
}

func newLiveCluster(cfg *Config) *liveCluster {
	return &liveCluster{cfg: cfg, writers: importWriters * cfg.readsAtOnce(), room: semaphore.NewWeighted(importBytes)}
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
	var page listing.Page
	_, err := retry(ctx, func(ctx context.Context) (err error) {
		page, err = c.cfg.Lister.List(ctx, listing.List{
			Prefix: []byte(prefix), Start: []byte(start), End: []byte(end), Limit: importPageKeys, MaxBytes: importPageBytes,
		})
		return err
	})
	items := make([]liverestore.Item, len(page.Items))
	for i := range items {
		items[i] = liveItem(&page.Items[i])
	}
	return items, string(page.Next), err
}

// Create implements liverestore.Cluster.
func (c *liveCluster) Create(ctx context.Context, items iter.Seq2[liverestore.Item, error]) (liverestore.Counts, error) {
	var written, bytes, skipped atomic.Uint64
	g, ctx := errgroup.WithContext(ctx)
	create := func(it liverestore.Item) error {
		ok, unsure, err := c.put(ctx, it, 0)
		switch {
		case err != nil:
		case ok || unsure: // a retry finds the key that an earlier attempt has written
			written.Add(1)
			bytes.Add(uint64(len(it.Key) + len(it.Value)))
		default:
			skipped.Add(1)
		}
		return err
	}
	g.Go(func() error {
		for it, err := range items {
			size := int64(min(max(len(it.Value), importBytes/c.writers), importBytes))
			if err == nil {
				err = c.room.Acquire(ctx, size)
			}
			if err != nil {
				return err
			}
			g.Go(func() error {
				defer c.room.Release(size)
				return create(it)
			})
		}
		return nil
	})
	err := g.Wait()
	return liverestore.Counts{Keys: written.Load(), Bytes: bytes.Load(), Skipped: skipped.Load()}, err
}

// Swap implements liverestore.Cluster.
func (c *liveCluster) Swap(ctx context.Context, it liverestore.Item, version uint64) (bool, error) {
	ok, _, err := c.put(ctx, it, command.Version(version))
	return ok, err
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
