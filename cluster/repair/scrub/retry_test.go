package scrub_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/scrub"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// soleReplica is the only replica of partition 0. It is in a damaged table that Salvage can replace without a loss.
type soleReplica struct {
	*memdb.Engine
	full, salvaged, marked atomic.Bool
}

func (r *soleReplica) UncachedView() engine.View { return damagedView{r.View(), r} }

func (r *soleReplica) Scrub(context.Context, func(int) error) error { return r.damage() }
func (*soleReplica) BackgroundBytes() int64                         { return 0 }
func (*soleReplica) Lost() []engine.KeyRange                        { return nil }
func (r *soleReplica) DamageFound() <-chan struct{}                 { return nil }

func (r *soleReplica) damage() error {
	if r.salvaged.Load() {
		return nil
	}
	return engine.ErrCorrupt
}

func (r *soleReplica) Salvage() error {
	if r.full.Load() {
		return syscall.ENOSPC
	}
	r.salvaged.Store(true)
	return nil
}

func (r *soleReplica) Partitions(context.Context) ([]ring.PartitionID, error) {
	return []ring.PartitionID{0}, nil
}

func (r *soleReplica) Mark(ring.PartitionID)            { r.marked.Store(true) }
func (r *soleReplica) Unmark(ring.PartitionID)          { r.marked.Store(false) }
func (r *soleReplica) MarkLosses(context.Context) error { return nil }

func (r *soleReplica) restore(context.Context, ring.PartitionID) error {
	if r.marked.Load() {
		return errors.New("no other replica")
	}
	return nil
}

type damagedView struct {
	engine.View
	of *soleReplica
}

func (v damagedView) Get(key []byte) ([]byte, error) {
	if err := v.of.damage(); err != nil {
		return nil, err
	}
	return v.View.Get(key)
}

func TestSoleReplicaServesAgainOnceTheDiskHasSpaceToSalvage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &soleReplica{Engine: memdb.New()}
		r.full.Store(true)
		s := scrub.New(scrub.Config{Engine: r, Tables: r, Replicas: r, Logger: slog.New(slog.DiscardHandler)})
		go s.Run(t.Context(), r.restore)
		s.Pass(t.Context())
		if time.Sleep(time.Minute); !r.marked.Load() {
			t.Fatal("the replica is not marked")
		}
		r.full.Store(false)
		if time.Sleep(time.Minute); r.marked.Load() || s.Stats().Damaged > 0 {
			t.Errorf("salvaged: %t, marked: %t, %+v", r.salvaged.Load(), r.marked.Load(), s.Stats())
		}
	})
}
