package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Of 3,000 keys every hundredth is written again, and one sector
// of that table turns to zeros. Its index and Bloom filter are intact, and so is the table with all other keys.
func TestGiveUpLosesOnlyTheKeysOfTheDamagedBlocks(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const count, every = 3000, 100
		c := newTestCluster(t, 1, func(cfg *Config) { cfg.Partitions = 1 })
		key := func(i int) []byte { return fmt.Appendf(nil, "user/%04d", i) }
		write := func(step int, value []byte) {
			var puts errgroup.Group
			puts.SetLimit(64)
			for i := 0; i < count; i += step {
				puts.Go(func() error {
					_, _, err := c.nodes[0].Write(t.Context(), keys.Write{Key: key(i), Value: value})
					return err
				})
			}
			c.must("put", puts.Wait())
			c.flush(0)
		}
		write(1, []byte("first"))
		c.must("compact", c.nodes[0].tables.Compact())
		second := bytes.Repeat([]byte("second"), 120)
		write(every, second)
		c.restartAfter(0, func() {
			tables, _ := filepath.Glob(filepath.Join(datadir.Engine(c.nodes[0].cfg.DataDir), "*.sst"))
			for _, path := range tables {
				if b, _ := os.ReadFile(path); bytes.Count(b, second) == count/every {
					clear(b[2*4096 : 3*4096])
					c.must("damage", os.WriteFile(path, b, 0o600))
					return
				}
			}
			t.Fatal("no table has all second values")
		})
		loss := c.giveUp(0, 0)
		c.wantEqual(0)
		gone := 0
		for i := range count {
			if i%every != 0 && c.get(0, string(key(i)), false) != nil {
				gone++
			}
		}
		if gone > count/50 { // the filter errs for some keys
			t.Errorf("%d keys are given up. The damaged table had %d keys; %d keys are gone that it never had", loss.Keys, count/every, gone)
		}
	})
}

// Every replica loses a sector of a table that overwrites and deletes a few keys of all partitions, and restarts twice.
func TestGiveUpOfASparseBlockRevivesNothing(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	t.Parallel()
	for _, nodes := range []int{1, 2} {
		inVirtualTime(t, func(t *testing.T) {
			c := newTestCluster(t, nodes, func(cfg *Config) { cfg.Replicas, cfg.Partitions = nodes, 4 })
			want, second := make(map[string][]byte), bytes.Repeat([]byte("second"), 120)
			c.writeEvery(1, want, func(int) []byte { return []byte("first") })
			for _, n := range c.nodes {
				c.must("compact", n.tables.Compact())
			}
			c.writeEvery(50, want, func(i int) []byte { return [][]byte{second, second, nil}[i%3] })
			c.writeEvery(101, want, func(int) []byte { return []byte("third") }) // and newer bookkeeping
			for i := range c.nodes {
				c.loseSectorAmong(i, second)
			}
			for i := range 2 * nodes {
				c.restartAfter(i%nodes, func() {})
			}
			var foreign []string // in a lost range, and never in the damaged table
			v := c.nodes[0].tables.View()
			for key, value := range want {
				p, _ := c.nodes[0].router.Partition([]byte(key))
				if _, err := v.Get(layout.AppendItemKey(nil, p, []byte(key))); err != nil && string(value) == "first" {
					foreign = append(foreign, key)
				}
			}
			v.Close()
			losses, err := c.nodes[0].lost.Preview(t.Context())
			c.must("preview", err)
			for _, l := range losses {
				if shown := c.loss(0, l.Partition, ""); shown.SalvageKeys != shown.Keys { // each has an older value
					t.Errorf("shown: %+v", shown)
				}
				c.giveUp(0, l.Partition)
			}
			c.wantEqual(0)
			gone := 0
			for key, value := range want {
				switch it, err := c.nodes[0].Get(t.Context(), []byte(key), false); {
				case !errors.Is(err, engine.ErrNotFound) && (err != nil || !bytes.Equal(it.Value, value)):
					t.Errorf("%s: %.8q, %v; want %.8q", key, it.Value, err, value)
				case err != nil && slices.Contains(foreign, key):
					gone++
				}
			}
			if t.Logf("%d nodes: %d of %d such keys are gone", nodes, gone, len(foreign)); gone*100 >= len(foreign)*3 {
				t.Error("too many keys are gone that the damaged table never had")
			}
		})
	}
}

// writeEvery writes some of 2,000 keys to the tables of all nodes, and notes them in want. A nil value deletes its key.
func (c *testCluster) writeEvery(step int, want map[string][]byte, value func(i int) []byte) {
	var writes errgroup.Group
	writes.SetLimit(64)
	for i := 0; i < 2000; i += step {
		key := fmt.Sprintf("user/%04d", i)
		want[key] = value(i)
		writes.Go(func() error {
			if value(i) == nil {
				return c.delete(0, key)
			}
			_, _, err := c.nodes[0].Write(c.t.Context(), keys.Write{Key: []byte(key), Value: value(i)})
			return err
		})
	}
	c.must("write", writes.Wait())
	for p := range c.nodes[0].cfg.Partitions {
		c.wantEqual(ring.PartitionID(p))
	}
	for i := range c.nodes {
		c.flush(i)
	}
}

// loseSectorAmong zeroes the second sector of the tables of node i that have a value many times, and has its engine replace them.
func (c *testCluster) loseSectorAmong(i int, value []byte) {
	tables, _ := filepath.Glob(filepath.Join(datadir.Engine(c.nodes[i].cfg.DataDir), "*.sst"))
	for _, path := range tables {
		if b, _ := os.ReadFile(path); bytes.Count(b, value)*len(value) > 2*rot.SectorBytes {
			c.must("damage", rot.Sector.File(path, rot.SectorBytes))
		}
	}
	if c.nodes[i].tables.Scrub(c.t.Context(), nil) == nil {
		c.t.Fatal("no table is damaged")
	}
	c.must("salvage", c.nodes[i].tables.Salvage())
}
