package backups

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// distantCluster answers each command after a second.
type distantCluster struct{ *memoryCluster }

func (c distantCluster) apply(ctx context.Context, p ring.PartitionID, cmd []byte) (command.Result, error) {
	time.Sleep(time.Second)
	return c.memoryCluster.apply(ctx, p, cmd)
}

// An entry of an undo deletes 64 keys, so these take 100.
func TestUndoOfOnePartitionTakesFewRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemoryCluster(t, 1)
		var records []byte
		for i := range 6400 {
			records = command.AppendRestoredItem(records, &command.RestoredItem{Key: fmt.Append(nil, i), Version: 1})
		}
		for _, step := range []command.Restore{{Step: command.RestoreBegin, ID: 7}, {Step: command.RestoreLoad, ID: 7, Records: records}} {
			c.run(0, &command.Command{Kind: command.KindRestore, Restore: &step})
		}
		loaded, began := len(c.contents().keys), time.Now()
		c.must(c.node(distantCluster{c}).r.GiveUp(t.Context(), ""))
		if left := len(c.contents().keys); loaded != 6400 || left > 0 || c.parts[0].Restoring() {
			t.Errorf("%d of %d keys are left; restoring: %t", left, loaded, c.parts[0].Restoring())
		}
		if roundTrips := int(time.Since(began) / time.Second); roundTrips > 10 {
			t.Errorf("%d round trips", roundTrips)
		}
	})
}
