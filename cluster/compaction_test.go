package cluster

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
)

// putLarge writes 1 MiB to a key of the first node.
func (c *testCluster) putLarge(key string) {
	c.t.Helper()
	_, _, err := c.nodes[0].Write(c.t.Context(), keys.Write{Key: []byte(key), Value: make([]byte, 1<<20)})
	c.must("put", err)
}

// The node's own measurement finds space, as under a quota. So no other problem explains the failures.
func TestHealthTellsOfMergesAndSweepsThatKeepFailing(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		var free atomic.Int64
		c := newTestCluster(t, 1, slowTicks, func(cfg *Config) {
			cfg.MergeFreeBytes = func(string) (int64, error) { return free.Load(), nil }
		})
		for range 20 { // each makes garbage of a table
			c.putLarge("k")
			time.Sleep(5 * time.Second)
		}
		time.Sleep(90 * time.Second)
		c.wantFailingJobs("without space", "The compaction of tables keeps failing on n1: it lacks disk space.",
			"The sweep of deleted data keeps failing on n1: it lacks disk space.")
		free.Store(plenty)
		time.Sleep(time.Minute)
		c.wantFailingJobs("with space")
	})
}

// The budget of a copy counts the bytes of its entries, so they must not take much more on the disk.
func TestSmallestRaftLogPacksLargeValues(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		const valuesMiB = 9
		c := newTestCluster(t, 1, slowTicks, func(cfg *Config) {
			cfg.RaftLogBytes = MinRaftLogBytes
			cfg.Partitions = MaxPartitions // each segment begins with a checkpoint of all groups
		})
		for range valuesMiB {
			c.putLarge("k")
		}
		if got := c.nodes[0].Stats(t.Context()).LogDisk >> 20; got < valuesMiB || got > valuesMiB*3/2 {
			t.Errorf("%d MiB of values take %d MiB in the log", valuesMiB, got)
		}
	})
}

// A node starts with a lower budget than its log has, and its worker takes no turns.
func TestHealthTellsOfARaftLogThatIsNotCompacted(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, slowTicks)
		for range 2*MinRaftLogBytes>>20 + 2 {
			c.putLarge("k")
		}
		cfg := c.nodes[0].cfg
		c.close(0, c.nodes[0])
		cfg.RaftLogBytes = MinRaftLogBytes
		c.nodes[0] = start(t, cfg)
		c.nodes[0].executor.Pause()
		time.Sleep(90 * time.Second)
		c.wantFailingJobs("without turns", "The compaction of the raft log keeps failing on n1.")
		c.nodes[0].executor.Resume()
		time.Sleep(30 * time.Second)
		c.wantFailingJobs("with turns")
	})
}
