package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// The keys of a ledger are in one partition. Each fills a block of a table, and has been overwritten once.
const ledgerKeys = 12

func ledgerKey(i int) []byte { return fmt.Appendf(nil, "{ledger}/%02d", i) }

func ledgerValue(i int, age string) []byte {
	return append(fmt.Appendf(nil, "%s value %02d", age, i), make([]byte, 5000)...)
}

// writeLedger has all nodes store the old and the new values in a table of the last level, which no merge rewrites soon. It returns
// their partition.
func (c *testCluster) writeLedger() (p ring.PartitionID) {
	c.t.Helper()
	var views []engine.View // they keep the old values
	for _, age := range []string{"old", "new"} {
		for i := range ledgerKeys {
			var err error
			_, p, err = c.nodes[0].Write(c.t.Context(), keys.Write{Key: ledgerKey(i), Value: ledgerValue(i, age)})
			c.must("put", err)
		}
		for i, n := range c.nodes {
			c.wait("the last value", func() bool {
				v := n.engine.View()
				defer v.Close()
				it, err := storage.Get(v, p, ledgerKey(ledgerKeys-1))
				return err == nil && bytes.HasPrefix(it.Value, []byte(age))
			})
			c.flush(i)
			views = append(views, n.tables.View())
		}
	}
	for _, n := range c.nodes {
		c.must("compact", n.tables.Compact())
	}
	for _, v := range views {
		v.Close()
	}
	return p
}

// flush has a node write its memtables to a table, and read from the tables afterwards.
func (c *testCluster) flush(i int) {
	c.t.Helper()
	n := c.nodes[i]
	var err error
	c.must("flush", n.executor.Wait(c.t.Context(), func(w *worker.Worker) { err = w.Sync(); n.engine.ResetCache() }))
	c.must("flush", err)
}

// withEachDamage runs a test in virtual time for each kind of damage.
func withEachDamage(t *testing.T, test func(*testing.T, rot.Kind)) {
	t.Helper()
	rot.Each(t, func(t *testing.T, kind rot.Kind) {
		inVirtualTime(t, func(t *testing.T) { test(t, kind) })
	})
}

// damageLedger damages the new value of a key on the disk of node i.
func (c *testCluster) damageLedger(kind rot.Kind, i, key int) {
	c.t.Helper()
	damageInTables(c.t, kind, datadir.Engine(c.nodes[i].cfg.DataDir), ledgerValue(key, "new")[:12])
}

// ledgerLoss returns the keys that damageLedger destroys. The sector also holds the end of the previous key's block.
func ledgerLoss(kind rot.Kind, key int) []int {
	if kind == rot.Sector {
		return []int{key - 1, key}
	}
	return []int{key}
}

func (c *testCluster) leaderIndex(p ring.PartitionID) int {
	return slices.IndexFunc(c.nodes, func(n *Node) bool { return n.ID() == c.nodes[0].router.Leader(p) })
}

// wantLedger reads all keys through node i. Those in lost must fail with ErrCorrupt, the others have their new values.
func (c *testCluster) wantLedger(i int, stale bool, lost ...int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
	defer cancel()
	for k := range ledgerKeys {
		it, err := c.nodes[i].Get(ctx, ledgerKey(k), stale)
		if slices.Contains(lost, k) != errors.Is(err, engine.ErrCorrupt) || !slices.Contains(lost, k) && !bytes.Equal(it.Value, ledgerValue(k, "new")) {
			c.t.Fatalf("node %d, key %d, stale %t: %.12q, %v", i, k, stale, it.Value, err)
		}
	}
}

// restartAfter stops node i, calls meanwhile, and starts the node at the same addresses.
func (c *testCluster) restartAfter(i int, meanwhile func()) {
	c.t.Helper()
	cfg := c.nodes[i].cfg
	cfg.Peer, cfg.Gossip = c.nodes[i].peerAddr(), c.nodes[i].gossip.Addr()
	c.close(i, c.nodes[i])
	meanwhile()
	n, err := Start(cfg)
	c.must("start", err)
	c.t.Cleanup(func() { c.close(i, n) })
	c.nodes[i] = n
}

// wantRepaired waits until the nodes have restored a replica and are whole, and has the replicas of p compared.
func (c *testCluster) wantRepaired(p ring.PartitionID, nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		c.wait("a restored replica", func() bool { return c.nodes[i].scrubber.Stats().Restored > 0 })
		c.whole(i)
		c.wait("the losses to be forgotten", func() bool { return len(c.nodes[i].tables.Lost()) == 0 })
	}
	c.wait("a comparison of all replicas", func() bool {
		leader := c.leaderIndex(p)
		if leader < 0 {
			return false
		}
		r, err := c.nodes[leader].checker.Compare(c.t.Context(), p)
		if len(r.Unequal) > 0 {
			c.t.Fatalf("the replicas differ: %+v", r)
		}
		return err == nil && r.Compared == len(c.nodes)
	})
	for i, n := range c.nodes {
		c.wantLedger(i, false)
		c.wantLedger(i, true)
		c.must("run", n.Err())
	}
}

func TestReadsOfADamagedLeaderAreRight(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachDamage(t, func(t *testing.T, kind rot.Kind) {
		c := newTestCluster(t, 3)
		p := c.writeLedger()
		leader := c.leaderIndex(p)
		c.damageLedger(kind, leader, 5)
		c.wantLedger(leader, false)
		c.wantRepaired(p, leader)
	})
}

// The write halts each replica that cannot read the key. They still store entries, so the healthy ones commit it.
func TestWriteThatMeetsDamage(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, s := range map[string]struct {
		replicas int
		damaged  []int // counted from the leader
	}{
		"at a follower":            {3, []int{1}},
		"at two of three replicas": {3, []int{0, 1}},
		"at the leader of two":     {2, []int{0}},
		"at four of five":          {5, []int{0, 1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withEachDamage(t, func(t *testing.T, kind rot.Kind) {
				c := newTestCluster(t, s.replicas, func(cfg *Config) { cfg.Replicas = s.replicas })
				p := c.writeLedger()
				var damaged []int
				for _, d := range s.damaged {
					damaged = append(damaged, (c.leaderIndex(p)+d)%s.replicas)
					c.damageLedger(kind, damaged[len(damaged)-1], 5)
				}
				create := keys.Write{Key: ledgerKey(5), Value: []byte("wrong"), Cond: command.Condition{IfNoneMatchAny: true}}
				_, _, err := c.nodes[0].Write(t.Context(), create)
				if refused := new(keys.ConditionError); !errors.As(err, &refused) && !errors.Is(err, router.ErrUnknownOutcome) {
					t.Fatalf("creating a key that exists: %v", err)
				}
				c.wantRepaired(p, damaged...)
			})
		})
	}
}

// Every block of every table is damaged, so the node has lost the bookkeeping of all replicas and the members of the cluster.
func TestDamageFoundAtTheStart(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachDamage(t, func(t *testing.T, kind rot.Kind) {
		c := newTestCluster(t, 3)
		p := c.writeLedger()
		c.restartAfter(2, func() {
			tables, _ := filepath.Glob(filepath.Join(datadir.Engine(c.nodes[2].cfg.DataDir), "*.sst"))
			for _, path := range tables {
				b, err := os.ReadFile(path)
				for i := 0; i < len(b); i += 50 {
					kind.Apply(b, i)
				}
				c.must("damage", errors.Join(err, os.WriteFile(path, b, 0o600)))
			}
		})
		if _, err := c.nodes[2].Incarnation().Wait(t.Context()); err != nil || c.nodes[2].Ring() == nil {
			t.Errorf("the coordinator of transactions would start without a ring: %v", err)
		}
		c.wantRepaired(p, 2)
		c.wait("ready", func() bool { return c.nodes[2].Ready(t.Context()) == nil })
	})
}

// Without a healthy copy the replicas are kept, also over a restart. Only the lost key fails.
func TestDamageWithoutAHealthyCopy(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, replicas := range []int{1, 2} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			t.Parallel()
			withEachDamage(t, func(t *testing.T, kind rot.Kind) {
				c := newTestCluster(t, replicas)
				p := c.writeLedger()
				for i := range c.nodes {
					c.damageLedger(kind, i, 5)
				}
				if replicas > 1 { // a sole voter also finds it by a write
					for _, n := range c.nodes {
						n.scrubber.Pass(t.Context())
					}
				}
				for _, restart := range []bool{false, true} {
					if restart {
						c.restartAfter(0, func() {})
					}
					if err := c.put(0, string(ledgerKey(5))); !errors.Is(err, engine.ErrCorrupt) {
						t.Errorf("put of the lost key: %v", err)
					}
					c.must("put of another key", c.put(0, "{ledger}/other"))
					c.wantLedger(0, false, ledgerLoss(kind, 5)...)
					c.wantLedger(0, true, ledgerLoss(kind, 5)...)
					if _, err := c.nodes[0].List(t.Context(), listing.List{Start: ledgerKey(0), End: ledgerKey(ledgerKeys), Limit: 100, MaxBytes: 1 << 20}); !errors.Is(err, engine.ErrCorrupt) {
						t.Errorf("listing: %v", err)
					}
					if err := c.nodes[0].backups.Write(t.Context(), nil, func() io.Writer { return io.Discard }); err == nil {
						t.Error("a backup succeeded")
					}
					if !c.nodes[0].executor.Damaged(p) || c.nodes[0].scrubber.Stats().Damaged == 0 {
						t.Error("the replica is not reported as damaged")
					}
				}
			})
		})
	}
}

// The copy takes seconds. Meanwhile more is written than a follower's log keeps otherwise.
func TestRepairUnderSteadyWrites(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3, func(cfg *Config) {
			cfg.Partitions, cfg.RaftLogBytes, cfg.CopyBytesPerSecond = 1, MinRaftLogBytes, MinCopyRate
		})
		write := func(ctx context.Context, key string) error {
			_, _, err := c.nodes[0].Write(ctx, keys.Write{Key: []byte(key), Value: make([]byte, 512<<10)})
			return err
		}
		for i := range 8 {
			c.must("put", write(t.Context(), fmt.Sprint("cold/", i)))
		}
		ctx, stop := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		defer writer.Wait()
		defer stop()
		writer.Go(func() {
			for pace := time.Tick(40 * time.Millisecond); ctx.Err() == nil; <-pace {
				_ = write(ctx, "hot")
			}
		})
		c.must("the first attempt", c.nodes[(c.leaderIndex(0)+1)%3].repairer.Try(t.Context(), 0, nil))
	})
}
