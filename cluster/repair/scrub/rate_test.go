package scrub_test

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/scrub"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// largeTables are endless tables of the size that a large node has.
type largeTables struct {
	*memdb.Engine
	read *atomic.Int64
}

func (l largeTables) BackgroundBytes() int64     { return l.read.Load() }
func (largeTables) Lost() []engine.KeyRange      { return nil }
func (largeTables) DamageFound() <-chan struct{} { return nil }
func (largeTables) Salvage() error               { return nil }

func (l largeTables) UncachedView() engine.View { return l.View() }

func (largeTables) Scrub(_ context.Context, wait func(bytes int) error) (err error) {
	for err == nil {
		err = wait(16 * mib)
	}
	return err
}

// oneValue has the same value under every key, and reads it from tables.
type oneValue struct {
	engine.Reader
	tables largeTables
	value  []byte
}

func (r oneValue) Get([]byte) ([]byte, error) {
	r.tables.read.Add(int64(len(r.value)))
	return r.value, nil
}

// A comparison of replicas holds a view, which keeps garbage on the disk. So it gets half of the rate beside a pass, however large the
// tables are.
func TestComparisonGetsItsShareOfTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tables := largeTables{memdb.New(), new(atomic.Int64)}
		s := scrub.New(scrub.Config{Interval: 24 * time.Hour, Engine: tables, Tables: tables, Logger: slog.New(slog.DiscardHandler)})
		ctx, cancel := context.WithCancel(t.Context())
		var pass sync.WaitGroup
		defer pass.Wait()
		defer cancel()
		pass.Go(func() { s.Pass(ctx) })
		const replicaBytes, valueBytes = 100 * mib, 32 << 10
		replica, began := s.Limit(ctx, oneValue{tables: tables, value: make([]byte, valueBytes)}), time.Now()
		for range replicaBytes / valueBytes {
			_, err := replica.Get(nil)
			must(t, err)
		}
		if share := replicaBytes / time.Since(began).Seconds() / rate; share < 0.45 || share > 0.55 {
			t.Errorf("the comparison has got %.2f of the rate", share)
		}
	})
}

// A view of a large partition keeps all that is overwritten while it is read. So the reader stops pausing before the disk fills up.
func TestReaderHurriesWhenTheDiskFillsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tables, room := largeTables{memdb.New(), new(atomic.Int64)}, int64(1000*mib)
		s := scrub.New(scrub.Config{Interval: 24 * time.Hour, Engine: tables, Tables: tables, Room: func() int64 { return room }})
		replica := s.Limit(t.Context(), oneValue{tables: tables, value: make([]byte, mib)})
		for _, room = range []int64{1000 * mib, 501 * mib, 499 * mib} {
			began := time.Now()
			_, err := replica.Get(nil)
			must(t, err)
			if paused := time.Since(began) > 0; paused != (room > 500*mib) {
				t.Errorf("with %d of 1,000 MiB left, it pauses: %t", room/mib, paused)
			}
		}
	})
}
