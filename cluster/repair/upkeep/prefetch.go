package upkeep

import (
	"context"
	"encoding/binary"
	"sync"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/layout"
)

const (
	// prefetchers is the number of reads at once. A disk serves so many in little more time than one.
	prefetchers = 32
	// maxPrefetches limits the keys that wait. The worker reads further ones itself.
	maxPrefetches = 4096
)

// Prefetcher implements executor.Prefetcher. A write reads the record that it replaces, and one goroutine applies the writes of all
// partitions. If that goroutine read each record from the disk in turn, all partitions would wait for the sum of these reads.
type Prefetcher struct {
	view func() engine.View
	cold func() bool
	keys chan wantedKey

	indexes func() fieldindex.Set
}

// wantedKey is an engine key that a command will read.
type wantedKey struct {
	key      []byte
	headOnly bool // the cache often has the head of a value that it lacks
}

// NewPrefetcher returns a Prefetcher that reads while cold returns true, once Run is called.
func NewPrefetcher(view func() engine.View, cold func() bool, indexes func() fieldindex.Set) *Prefetcher {
	return &Prefetcher{view: view, cold: cold, keys: make(chan wantedKey, maxPrefetches), indexes: indexes}
}

// Wanted implements executor.Prefetcher.
func (f *Prefetcher) Wanted() bool { return f.cold() }

// Prefetch implements executor.Prefetcher.
func (f *Prefetcher) Prefetch(p ring.PartitionID, cmd []byte) {
	kind := command.KindOf(cmd)
	headOnly := kind == command.KindPut || kind == command.KindDelete
	_, _ = command.Inspect(cmd, func(space command.LockSpace, name []byte, _ bool) { // a malformed command reads nothing
		var key []byte
		switch {
		case space == command.ItemSpace:
			key = layout.AppendItemKey(nil, p, name)
		case space == command.IdempotencySpace && len(name) == 16:
			key = layout.IdempotencyKey(p, [16]byte(name))
		default:
			return
		}
		select {
		case f.keys <- wantedKey{key, headOnly}:
		default:
		}
	})
}

// Run reads until ctx ends. It starts no goroutine before the first key.
func (f *Prefetcher) Run(ctx context.Context) {
	var readers sync.WaitGroup
	defer readers.Wait()
	if !f.readNext(ctx) {
		return
	}
	for range prefetchers {
		readers.Go(func() {
			for f.readNext(ctx) {
				continue
			}
		})
	}
}

// readNext brings a key into the caches. It returns false when ctx has ended.
func (f *Prefetcher) readNext(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case wanted := <-f.keys:
		f.read(wanted.key, wanted.headOnly)
		return true
	}
}

// read ignores errors, because the worker meets the same ones.
func (f *Prefetcher) read(key []byte, headOnly bool) {
	v := f.view()
	defer v.Close()
	if heads, ok := v.(engine.HeadReader); ok && headOnly {
		_, _, _ = heads.GetHead(key)
	} else {
		_, _ = v.Get(key)
	}
	if name := key[layout.PrefixBytes:]; layout.Bucket(key[layout.PrefixBytes-1]) == layout.BucketItem && f.indexes().Covers(name) {
		indexing.NewReader(v).Prefetch(ring.PartitionID(binary.BigEndian.Uint16(key)), name)
	}
}
