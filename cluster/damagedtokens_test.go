package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// The scrubber is not told of the damage, so the replica stays as it is, like one whose copy takes long.
func TestTokensAtANodeWithDamagedMetadata(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3, func(cfg *Config) { cfg.Partitions = 1 })
		hash, n := [32]byte{1}, c.nodes[2]
		_, err := c.nodes[0].tokens.Create(t.Context(), hash, meta.Token{Name: "valid"}, 0)
		c.must("create token", err)
		c.wait("the token", func() bool { _, err := n.tokens.Find(t.Context(), hash, time.Now()); return err == nil })
		c.must("damage", n.executor.Wait(t.Context(), func(w *worker.Worker) {
			w.Distrust(ring.MetaPartition)
			b := n.engine.Batch()
			defer b.Discard()
			marker := layout.Marker{Kind: layout.InstallMarker, File: "copy"}
			err = errors.Join(b.Set(layout.MetaKey(ring.MetaPartition, layout.MetaMarker), marker.Encode()), b.Commit())
		}))
		c.must("begin an installation", err)
		c.wait("another leader", func() bool { return n.router.Follows(ring.MetaPartition) })
		c.wait("a copy of the leader's tokens", func() bool {
			list, err := n.tokens.List(time.Now())
			if err == nil && len(list) != 1 || err != nil && !errors.Is(err, router.ErrUnavailable) {
				t.Fatalf("listing: %v, %v", list, err)
			}
			return err == nil
		})
		if err := n.tokens.Revoke(t.Context(), "0200000000000000"); !errors.Is(err, engine.ErrNotFound) {
			t.Errorf("revoking a token that the leader does not have: %v", err)
		}
		c.must("lose the tokens", n.executor.Wait(t.Context(), func(w *worker.Worker) {
			err = errors.Join(w.Sync(), n.tables.RecordLost(layout.PartitionRange(ring.MetaPartition)))
			n.engine.ResetCache()
		}))
		c.must("lose the tokens", err)
		if token, err := n.tokens.Find(t.Context(), hash, time.Now()); err != nil || token.Name != "valid" {
			t.Errorf("a valid token: %+v, %v", token, err)
		}
	})
}
