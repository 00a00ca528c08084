package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/layout"
)

// zeroNewestTable restarts a node after the one sector of its table with newestValue has turned to zeros.
func (c *testCluster) zeroNewestTable(i int) {
	c.restartAfter(i, func() {
		tables, _ := filepath.Glob(filepath.Join(datadir.Engine(c.nodes[i].cfg.DataDir), "*.sst"))
		for _, path := range tables {
			if b, _ := os.ReadFile(path); bytes.Contains(b, []byte(newestValue)) && len(b) <= 4096 {
				c.must("damage", os.WriteFile(path, make([]byte, len(b)), 0o600))
				return
			}
		}
		c.t.Fatal("no small table has the newest value")
	})
}

// As TestOneBitInTheNewestTableCostsFewCopies, with a sector in place of a bit. The table has one key of a client.
func TestOneSectorOfTheNewestTableCostsFewCopies(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3, func(cfg *Config) { cfg.Partitions = 16 })
		c.oldKeysAndANewOne()
		c.zeroNewestTable(2)
		time.Sleep(time.Minute)
		c.whole(2)
		if n := c.nodes[2].scrubber.Stats().Restored; n > 4 {
			t.Errorf("%d replicas were copied; the node has 17", n)
		}
	})
}

// "ringkv status" sends the operator to "ringkv lost". Its time must not be 5 s for each partition without a leader.
func TestPreviewOfLossesBeginLeaderWaitsOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, func(cfg *Config) { cfg.Partitions = 16 })
		c.oldKeysAndANewOne()
		c.zeroNewestTable(0)
		time.Sleep(10 * time.Second)
		began := time.Now()
		losses, err := c.nodes[0].lost.Preview(t.Context())
		if took := time.Since(began); err != nil || took > 20*time.Second {
			t.Errorf("%d partitions take %v: %v", len(losses), took, err)
		}
	})
}

func TestPreviewOfManyPartitionsWithoutALeaderWaitsOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, func(cfg *Config) { cfg.Partitions = 16 })
		c.oldKeysAndANewOne()
		for p := range ring.PartitionID(16) {
			c.must("lose keys", c.nodes[0].tables.RecordLost(layout.PartitionRange(p)))
		}
		c.restartAfter(0, func() {})
		began := time.Now()
		losses, err := c.nodes[0].lost.Preview(t.Context())
		if took := time.Since(began); err != nil || took > 10*time.Second || len(losses) != 16 || !strings.Contains(losses[15].Refusal, "no leader") {
			t.Errorf("after %v: %+v, %v", took, losses, err)
		}
	})
}

// The table has the position of the raft log too, which is stored beside the cluster's metadata.
func TestOneSectorOfTheNewestTableCostsASoleNodeOnePartition(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, func(cfg *Config) { cfg.Partitions = 16 })
		old := c.oldKeysAndANewOne()
		c.zeroNewestTable(0)
		written, _ := c.nodes[0].router.Partition([]byte("new"))
		if losses, err := c.nodes[0].lost.Preview(t.Context()); err != nil || len(losses) != 1 || losses[0].Partition != written {
			t.Errorf("%+v, %v; want only partition %d", losses, err, written)
		}
		for key := range old {
			if p, _ := c.nodes[0].router.Partition([]byte(key)); p != written {
				c.must("get", c.get(0, key, false))
			}
		}
	})
}
