package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/tier"
	"github.com/ringkv/ringkv/storage/engine"
)

// A writer overwrites a key a hundred times as fast as the partition is copied. The copy is made once, and the writes made meanwhile fit
// into the free space. Health tells both the progress and why writes are slow.
func TestCopyFinishesBesideAFasterWriter(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const partitionBytes, valueBytes, room = 4 << 20, 128 << 10, 32 << 20
	settings := func(cfg *Config) {
		cfg.Partitions, cfg.RaftLogBytes, cfg.CopyBytesPerSecond = 1, MinRaftLogBytes, MinCopyRate
	}
	for name, begin := range map[string]func(c *testCluster) (receiver *Node){
		"a new replica": func(c *testCluster) *Node {
			cfg := c.config("n3")
			settings(&cfg)
			cfg.Join = []string{c.nodes[0].gossip.Addr()}
			c.fill(reserve+room, 0, 1)
			return start(c.t, cfg)
		},
		"a repair": func(c *testCluster) *Node {
			follower := 1 - c.leaderIndex(0)
			c.fill(reserve+room, follower) // it keeps the entries in its own log
			c.nodes[follower].scrubber.Report(0, fmt.Errorf("test: %w", engine.ErrCorrupt))
			return c.nodes[follower]
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newTestCluster(t, 2, settings)
				write := func(ctx context.Context, key string) error {
					_, _, err := c.nodes[0].Write(ctx, Write{Key: []byte(key), Value: make([]byte, valueBytes)})
					return err
				}
				for i := range partitionBytes / valueBytes {
					c.must("put", write(t.Context(), fmt.Sprint("cold/", i)))
				}
				before := c.nodes[0].snapshots.Received() + c.nodes[1].snapshots.Received()
				receiver := begin(c)
				c.wait("the copy has begun", func() bool { return len(receiver.snapshots.Copies()) > 0 })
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
						written.Add(valueBytes)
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
					moves, err := c.nodes[0].Moves(t.Context())
					return err == nil && len(moves) == 0 && !receiver.executor.Damaged(0)
				})
				if got := receiver.snapshots.Received(); got > before+partitionBytes*3/2 {
					t.Errorf("%d bytes were received for a partition of %d", got, partitionBytes)
				}
			})
		})
	}
}
