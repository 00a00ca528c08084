package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/engine"
)

// A writer overwrites a key a hundred times as fast as the partition is copied. The copy is made once, and the writes made meanwhile fit
// into the free space. Health tells both the progress and why writes are slow.
func TestCopyFinishesBesideAFasterWriter(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const partitionBytes, room = 4 << 20, 32 << 20
	settings := func(cfg *Config) {
		cfg.Partitions, cfg.Replicas, cfg.RaftLogBytes, cfg.CopyBytesPerSecond = 1, 5, MinRaftLogBytes, MinCopyRate
	}
	limitRoom := func(c *testCluster, node int) {
		c.fill(reserve+room, node)
		c.must("measure", c.nodes[node].space.Measure())
	}
	add := func(c *testCluster) *Node {
		cfg := c.config("new")
		settings(&cfg)
		cfg.Join = []string{c.nodes[0].gossip.Addr()}
		for i := range c.nodes {
			limitRoom(c, i)
		}
		return start(c.t, cfg)
	}
	repair := func(c *testCluster) *Node {
		follower := (c.leaderIndex(0) + 1) % len(c.nodes)
		limitRoom(c, follower) // it keeps the entries in its own log
		c.nodes[follower].scrubber.Report(0, fmt.Errorf("test: %w", engine.ErrCorrupt))
		return c.nodes[follower]
	}
	for name, tc := range map[string]struct {
		nodes, valueBytes int
		begin             func(c *testCluster) (receiver *Node)
	}{
		"a new replica":                    {2, 128 << 10, add},
		"a repair":                         {2, 128 << 10, repair},
		"a fifth replica, values of 1 MiB": {4, 1 << 20, add},
		"a repair of one of five":          {5, 1 << 20, repair},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newTestCluster(t, tc.nodes, settings)
				write := func(ctx context.Context, key string) error {
					_, _, err := c.nodes[0].Write(ctx, keys.Write{Key: []byte(key), Value: make([]byte, tc.valueBytes)})
					return err
				}
				for i := range partitionBytes / tc.valueBytes {
					c.must("put", write(t.Context(), fmt.Sprint("cold/", i)))
				}
				before := make(map[*Node]uint64)
				for _, n := range c.nodes {
					before[n] = n.snapshots.Received()
				}
				receiver := tc.begin(c)
				c.wait("the copy has begun", func() bool { return len(receiver.snapshots.Copies()) > 0 })
				time.Sleep(150 * time.Millisecond) // until its first report; a real disk has room for the writes of that time
				var written atomic.Int64
				var writer sync.WaitGroup
				defer writer.Wait()
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				writer.Go(func() {
					for ctx.Err() == nil && written.Load() <= room {
						if err := write(ctx, "hot"); err != nil && ctx.Err() == nil {
							t.Errorf("put: %v", err)
						}
						written.Add(int64(tc.valueBytes))
					}
				})
				told := false
				for len(receiver.snapshots.Copies()) > 0 {
					h, err := c.nodes[0].Health(t.Context())
					c.must("health", err)
					text := fmt.Sprint(h)
					told = told || strings.Contains(text, "% of partition 0") && strings.Contains(text, "are slowed")
					time.Sleep(10 * time.Millisecond)
				}
				if n := written.Load(); n > room || n < room/8 || !told {
					t.Errorf("%d MiB were written during the copy, with %d MiB free; health has told of it: %t", n>>20, room>>20, told)
				}
				c.wait("a complete replica", func() bool {
					moves, err := c.nodes[0].members.Moves(t.Context())
					return err == nil && len(moves) == 0 && !receiver.executor.Damaged(0)
				})
				if got := receiver.snapshots.Received() - before[receiver]; got > partitionBytes*3/2 {
					t.Errorf("%d bytes were received for a partition of %d", got, partitionBytes)
				}
			})
		})
	}
}
