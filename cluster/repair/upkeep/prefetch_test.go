package upkeep

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// slowDisk is a view whose gets take 10 ms.
type slowDisk struct {
	engine.View
	read *sync.Map
}

func (d slowDisk) Get(key []byte) ([]byte, error) {
	time.Sleep(10 * time.Millisecond)
	d.read.Store(string(key), true)
	return nil, engine.ErrNotFound
}

func (slowDisk) Close() {}

// One after the other, these reads would take 3.2 s. Prefetch does not wait, also beyond its limit.
func TestPrefetchReadsInParallel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := slowDisk{read: new(sync.Map)}
		f := NewPrefetcher(func() engine.View { return disk }, func() bool { return true }, noIndexes)
		for n := range maxPrefetches + 1 {
			f.Prefetch(7, command.Append(nil, &command.Command{Kind: command.KindPut, Key: fmt.Append(nil, n)}))
		}
		f.Prefetch(7, []byte("malformed"))
		ctx, cancel := context.WithTimeout(t.Context(), 115*time.Millisecond)
		defer cancel()
		f.Run(ctx)
		for n := range 10 * prefetchers {
			if _, ok := disk.read.Load(string(layout.AppendItemKey(nil, 7, fmt.Append(nil, n)))); !ok {
				t.Fatalf("key %d was not read", n)
			}
		}
	})
}

// cachedHeads is a slowDisk that has all heads in memory.
type cachedHeads struct{ slowDisk }

func (cachedHeads) GetHead([]byte) ([]byte, int, error) { return []byte("head"), 100, nil }

func TestPrefetchReadsNoValueForAPutOrADelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := cachedHeads{slowDisk{read: new(sync.Map)}}
		f := NewPrefetcher(func() engine.View { return disk }, func() bool { return true }, noIndexes)
		for _, kind := range []command.Kind{command.KindPut, command.KindDelete} {
			f.Prefetch(7, command.Append(nil, &command.Command{Kind: kind, Key: []byte("k")}))
		}
		if len(f.keys) != 2 {
			t.Fatalf("%d keys wait, want 2", len(f.keys))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		f.Run(ctx)
		for key := range disk.read.Range {
			t.Errorf("the value of %q was read from the disk", key)
		}
	})
}

func noIndexes() fieldindex.Set { return fieldindex.Set{} }
