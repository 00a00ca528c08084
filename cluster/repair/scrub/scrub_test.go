package scrub_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/ringkv/ringkv/cluster/repair/scrub"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/storage/writeback"
)

// tables are never damaged.
type tables struct{}

func (*tables) Scrub(context.Context, func(int) error) error { return nil }
func (*tables) DamageFound() <-chan struct{}                 { return nil }
func (*tables) Salvage() error                               { return nil }
func (*tables) BackgroundBytes() int64                       { return 0 }
func (*tables) Lost() []engine.KeyRange                      { return nil }

func TestWrongIndexIsRebuiltAndCostsNoReplica(t *testing.T) {
	e, rebuilds := writeback.New(memdb.New()), 0
	s := scrub.New(scrub.Config{Engine: e, Tables: &tables{}, Logger: slog.New(slog.DiscardHandler), RebuildIndex: func() { rebuilds++ }})
	if err := storage.CreateIndex(e); err != nil {
		t.Fatal(err)
	}
	if s.Pass(t.Context()); rebuilds != 0 {
		t.Fatal("a right index is rebuilt")
	}
	b := e.Batch()
	if err := errors.Join(b.Set(layout.AppendItemKey(nil, layout.IndexPartition, []byte("k")), []byte{0, 1}), b.Commit()); err != nil {
		t.Fatal(err)
	}
	if s.Pass(t.Context()); rebuilds != 1 || s.Stats().Damaged != 0 {
		t.Errorf("%d rebuilds, %d damaged replicas", rebuilds, s.Stats().Damaged)
	}
	if err := e.Close(); err != nil {
		t.Error(err)
	}
}
