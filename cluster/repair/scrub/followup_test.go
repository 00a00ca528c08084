package scrub_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/scrub"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// slowDisk takes an hour for its tables, and then one for its partitions.
type slowDisk struct {
	soleReplica
	found chan struct{}
}

func (d *slowDisk) DamageFound() <-chan struct{} { return d.found }
func (d *slowDisk) UncachedView() engine.View    { return d.View() }

func (d *slowDisk) Scrub(ctx context.Context, _ func(int) error) error {
	routine.Sleep(ctx, time.Hour)
	return nil
}

func (d *slowDisk) Partitions(ctx context.Context) ([]ring.PartitionID, error) {
	routine.Sleep(ctx, time.Hour)
	return nil, nil
}

// Damage seldom comes alone. A pass that has left the tables behind cannot stand in for the one that looks for more.
func TestDamageAfterTheTablesOfAPassStartsAnother(t *testing.T) {
	for after, want := range map[time.Duration]uint64{30 * time.Minute: 1, 90 * time.Minute: 2} {
		synctest.Test(t, func(t *testing.T) {
			d := &slowDisk{soleReplica{Engine: memdb.New()}, make(chan struct{}, 1)}
			s := scrub.New(scrub.Config{Engine: d, Tables: d, Replicas: d, Logger: slog.New(slog.DiscardHandler)})
			go s.Run(t.Context(), d.restore)
			d.found <- struct{}{}
			time.Sleep(after)
			d.found <- struct{}{}
			if time.Sleep(24 * time.Hour); s.Stats().Passes != want {
				t.Errorf("more damage after %v: %d passes, want %d", after, s.Stats().Passes, want)
			}
		})
	}
}
