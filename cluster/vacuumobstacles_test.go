package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/storage/layout"
)

// wantRefusal expects that no vacuum starts.
func (c vacuumScript) wantRefusal(cause string) {
	c.t.Helper()
	if _, _, err := c.tryStart(withNow); !errors.Is(err, vacuumstatus.ErrRefused) || !strings.Contains(err.Error(), cause) {
		c.t.Fatalf("start: %v, want a refusal with %q", err, cause)
	}
}

// Each obstacle appears while the member compacts. It fails that vacuum, and the next one is refused.
func TestVacuumNamesItsObstacle(t *testing.T) {
	inWorker := func(fn func(*worker.Worker)) func(vacuumScript) {
		return func(c vacuumScript) { c.must("worker", c.nodes[0].executor.Wait(c.t.Context(), fn)) }
	}
	for name, tt := range map[string]struct {
		cause string
		arise func(vacuumScript)
	}{
		"low disk":   {"n1 is short of disk space", func(c vacuumScript) { c.fill(low, 0) }},
		"full disk":  {"n1 is short of disk space", func(c vacuumScript) { c.fill(none, 0) }},
		"damaged":    {"n1 has a damaged replica of partition 2", inWorker(func(w *worker.Worker) { w.MarkDamaged(2) })},
		"installing": {"n1 is installing a replica of partition 2", inWorker(func(w *worker.Worker) { w.PinLog(2) })},
		"lost range": {"n1 has lost a range of keys", func(c vacuumScript) {
			c.must("lose keys", c.nodes[0].tables.RecordLost(layout.PartitionRange(2)))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runVacuumScript(t, 1, func(c vacuumScript) {
				defer c.free[0].Store(plenty)
				c.holdView(0)
				v := c.start(withWait)
				c.shows(v, "older view")
				tt.arise(c)
				c.fails(v, tt.cause)
				c.wantRefusal(tt.cause)
			})
		})
	}
}

// Neither replica can read the key of a put, so neither can repair the other.
func TestVacuumNamesAHaltedReplica(t *testing.T) {
	runVacuumScript(t, 2, func(c vacuumScript) {
		const cause = "has a halted replica of partition 0"
		c.holdView(0)
		v := c.start(withWait)
		c.shows(v, "older view")
		for _, n := range c.nodes {
			var err error
			c.must("damage", n.executor.Wait(c.t.Context(), func(*worker.Worker) {
				b := n.engine.Batch()
				err = errors.Join(b.Set(layout.AppendItemKey(nil, 0, []byte("k")), []byte{0xff}), b.Commit())
			}))
			c.must("damage", err)
		}
		if c.put(0, "k") == nil {
			c.t.Fatal("the put was applied")
		}
		c.fails(v, cause)
		c.wantRefusal(cause)
	}, func(c *Config) { c.Partitions = 1 })
}

// A repair ends too soon to fail a vacuum as an obstacle, but its snapshot may be older than the state that it replaces.
func TestVacuumFailsAfterARepair(t *testing.T) {
	for name, tt := range map[string]struct {
		progress string
		hold     func(c vacuumScript, node int) (release func())
	}{
		"before the cut": {"waiting for the archive", func(c vacuumScript, _ int) func() {
			c.must("report", c.nodes[0].archives.Report(c.t.Context(), backups.ArchiveReport{Name: "a", MaxLag: time.Hour}))
			return func() { c.must("forget", c.nodes[0].archives.Forget(c.t.Context(), "a")) }
		}},
		"during the compaction": {"older view", vacuumScript.holdView},
	} {
		t.Run(name, func(t *testing.T) {
			runVacuumScript(t, 3, func(c vacuumScript) {
				follower := (c.leaderIndex(0) + 1) % len(c.nodes)
				release := tt.hold(c, follower)
				c.putAndDelete(deletedMark)
				v := c.start(withWait)
				c.shows(v, tt.progress)

				c.must("repair", c.nodes[follower].repairer.Try(c.t.Context(), 0, nil))
				c.waitsFor(v, tt.progress)
				release()
				c.fails(v, c.nodes[follower].cfg.Name+" has repaired damaged data meanwhile")

				c.completes(c.resume(v))
				c.wantErased(deletedMark)
			}, func(c *Config) { c.Partitions = 1 })
		})
	}
}

// A file appears after its member has compacted, so only the last check finds it.
func TestVacuumLeavesFilesThatWereSetAside(t *testing.T) {
	runVacuumScript(t, 2, func(c vacuumScript) {
		for _, dir := range []string{datadir.Damaged(c.nodes[0].cfg.DataDir), datadir.Replaced(c.nodes[0].cfg.DataDir)} {
			release := c.holdView(1)
			v := c.start(withWait)
			c.shows(v, "n2 waits for the older view")
			file := filepath.Join(dir, "last copy")
			c.must("set a file aside", errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(file, []byte("data"), 0o600)))
			release()
			c.fails(v, "n1 has files in "+dir)
			c.wantRefusal("n1 has files in " + dir)
			c.must("the file has stayed", os.Remove(file))
			c.completes(c.resume(v))
		}
	}, func(c *Config) { c.Partitions = 1 })
}

func TestVacuumNeedsAllMembers(t *testing.T) {
	runVacuumScript(t, 3, func(c vacuumScript) {
		down := c.bystander()
		cause := c.nodes[down].cfg.Name + " is down"
		v := c.start(withNow)
		c.restartAfter(down, func() {
			c.fails(v, cause)
			c.wantRefusal(cause)
		})
	}, func(c *Config) { c.Partitions = 1 })
}

// A node that joins may get its replicas from older views than the cut.
func TestVacuumFailsIfThePlacementChanges(t *testing.T) {
	runVacuumScript(t, 1, func(c vacuumScript) {
		release := c.holdView(0)
		c.putAndDelete(deletedMark)
		v := c.start(withWait)
		c.waitsFor(v, "older view")
		cfg := c.config(fmt.Sprint("n", len(c.nodes)+1))
		cfg.Join, cfg.Tick = []string{c.nodes[0].gossip.Addr()}, c.nodes[0].cfg.Tick
		c.nodes = append(c.nodes, start(c.t, cfg))
		c.fails(v, "the placement has changed")
		release()
		ready(c.t, c.nodes...)
		c.wait("leaders where they belong", c.settled)
		c.awaitPlacement()
		c.completes(c.resume(v))
		c.wantErased(deletedMark)
	})
}
