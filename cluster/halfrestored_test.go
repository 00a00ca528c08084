package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// interruptRestore restores a backup whose last byte is missing, and waits until every replica has begun the restore.
func (c *testCluster) interruptRestore(file []byte) {
	c.t.Helper()
	if _, err := c.nodes[0].restores.Restore(c.t.Context(), bytes.NewReader(file[:len(file)-1]), backups.RestoreOptions{}); !errors.Is(err, backups.ErrBadBackup) {
		c.t.Fatalf("a backup that was cut off: %v", err)
	}
	for _, n := range c.nodes {
		for p := range ring.PartitionID(n.router.State().Partitions) {
			c.wait("every replica has begun the restore", func() bool {
				v := n.engine.View()
				defer v.Close()
				m, err := layout.ReadMeta(v, p)
				return err == nil && m.Restore.Loading
			})
		}
	}
}

// Releases 0.2.0 and 0.3.0 begin a restore in all partitions at once. So two restores of different backups can each get some partitions.
func TestUndoEndsTwoRestoresThatSharedThePartitions(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, func(cfg *Config) { cfg.Partitions = 4 })
		n := c.nodes[0]
		for p := range ring.PartitionID(4) {
			begin := command.Restore{Step: command.RestoreBegin, ID: 1000 << (p % 2)}
			cmd := command.Append(nil, &command.Command{Kind: command.KindRestore, Level: feature.Restores, Restore: &begin})
			c.wait("the begin", func() bool {
				res, err := n.store.ApplyLocal(t.Context(), p, bytes.Clone(cmd))
				return err == nil && res.Status == command.StatusRestored
			})
		}
		if err := n.restores.GiveUp(t.Context(), ""); err != nil || n.Restoring() {
			t.Errorf("the undo: %v; clients still wait: %t", err, n.Restoring())
		}
	})
}

func TestHalfRestoredClusterServesNothing(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.interruptRestore(c.backup(""))

		// Reads at leaders and followers.
		for i := range 120 {
			n, key := c.nodes[i%3], fmt.Appendf(nil, "key/%d", i)
			if _, err := n.Get(t.Context(), key, false); !errors.Is(err, worker.ErrRestoring) {
				t.Fatalf("get at node %d: %v", n.ID(), err)
			}
			p, _ := n.Partition(key)
			if _, err := n.txns.ReadKeys(t.Context(), p, [][]byte{key}, nil); !errors.Is(err, worker.ErrRestoring) {
				t.Fatalf("read-only transaction at node %d: %v", n.ID(), err)
			}
		}

		// Backups.
		for _, prefix := range []string{"", "key/"} {
			err := c.nodes[1].backups.Write(t.Context(), []byte(prefix), func() io.Writer { return io.Discard })
			if !errors.Is(err, worker.ErrRestoring) {
				t.Errorf("prefix %q: %v, want ErrRestoring", prefix, err)
			}
		}

		// Backups at a node that does not know of the restore.
		cfg := c.nodes[1].backupConfig()
		cfg.Executor = new(executor.Executor)
		unaware := backups.NewTaker(cfg, c.nodes[1].backupViews, c.nodes[1].backupViews.Ask)
		if err := unaware.Write(t.Context(), nil, func() io.Writer { return io.Discard }); !errors.Is(err, worker.ErrRestoring) {
			t.Errorf("got %v, want ErrRestoring", err)
		}
	})
}
