package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/repair/offline"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

const newestValue = "the newest value"

// oldKeysAndANewOne leaves many keys on the last level of every node, and one newer key in a small table of level 0. It returns the old ones.
func (c *testCluster) oldKeysAndANewOne() map[string]string {
	c.t.Helper()
	old := make(map[string]string)
	var puts errgroup.Group
	puts.SetLimit(32)
	for i := range 300 {
		key, value := fmt.Sprintf("old/%03d", i), strings.Repeat(fmt.Sprintf("%03d.", i), 50)
		old[key] = value
		puts.Go(func() error {
			_, _, err := c.nodes[0].Write(c.t.Context(), keys.Write{Key: []byte(key), Value: []byte(value)})
			return err
		})
	}
	c.must("put", puts.Wait())
	for i, n := range c.nodes {
		c.wait("the old keys", func() bool { return c.storedAt(i, old) == len(old) })
		c.flush(i)
		c.must("compact", n.tables.Compact())
	}
	_, _, err := c.nodes[0].Write(c.t.Context(), keys.Write{Key: []byte("new"), Value: []byte(newestValue)})
	c.must("put", err)
	for i := range c.nodes {
		c.wait("the new key", func() bool { return c.get(i, "new", true) == nil })
		c.flush(i)
	}
	return old
}

// storedAt returns how many of the keys have their value in the engine of node i.
func (c *testCluster) storedAt(i int, want map[string]string) (n int) {
	v := c.nodes[i].engine.View()
	defer v.Close()
	for key, value := range want {
		p, _ := c.nodes[i].router.Partition([]byte(key))
		if it, err := storage.Get(v, p, []byte(key)); err == nil && string(it.Value) == value {
			n++
		}
	}
	return n
}

// salvageOf returns the keys that salvage saves of a directory, and its report.
func (c *testCluster) salvageOf(dir string) (map[string]string, string) {
	c.t.Helper()
	n, err := offline.Open(c.t.Context(), dir, offline.Options{Temp: c.t.TempDir()})
	c.must("open", err)
	var file bytes.Buffer
	report, err := offline.Salvage(c.t.Context(), []*offline.Node{n}, &file)
	c.must("salvage", errors.Join(err, n.Close()))
	r, err := backupfile.NewReader(&file)
	c.must("read the backup", err)
	defer r.Close()
	saved := make(map[string]string)
	for records, err := r.Next(); !errors.Is(err, io.EOF); records, err = r.Next() {
		c.must("read the backup", errors.Join(err, command.VisitRestored(records, func(r *command.RestoredRecord) error {
			saved[string(r.Item.Key)] = string(r.Item.Value)
			return nil
		})))
	}
	return saved, report.Text([]*offline.Node{n}, time.Now())
}

// A large node does not verify its old tables at the start. A bit in the index of one loses nothing, and must not cost the only replicas.
// The sector there also has the cluster's metadata. The node then names the way out, which saves all keys.
func TestStartMeetsDamageThatItHasNotChecked(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachDamage(t, func(t *testing.T, kind rot.Kind) {
		c := newTestCluster(t, 1)
		want := c.oldKeysAndANewOne()
		cfg := c.nodes[0].cfg
		cfg.Peer, cfg.Gossip, cfg.checkBytes = c.nodes[0].peerAddr(), c.nodes[0].gossip.Addr(), 1
		c.close(0, c.nodes[0])
		tables, _ := filepath.Glob(filepath.Join(datadir.Engine(cfg.DataDir), "*.sst"))
		oldest, err := os.ReadFile(tables[0])
		c.must("read the table", err)
		kind.Apply(oldest, len(oldest)-100)
		c.must("damage the table", os.WriteFile(tables[0], oldest, 0o600))
		n, err := Start(cfg)
		c.must("start", err)
		t.Cleanup(func() { c.close(0, n) })
		c.nodes[0] = n
		if _, err := os.Stat(tables[0]); len(tables) < 2 || !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the damaged one of %d tables is not replaced: %v", len(tables), err)
		}
		if kind == rot.Sector {
			c.wait("the advice", func() bool { return strings.Contains(fmt.Sprint(n.Ready(t.Context())), "ringkv salvage") })
			c.close(0, n)
			want["new"] = newestValue
			if got, report := c.salvageOf(cfg.DataDir); !maps.Equal(got, want) {
				t.Errorf("%d of %d keys:\n%s", len(got), len(want), report)
			}
			return
		}
		for key, value := range want {
			if it, err := n.Get(t.Context(), []byte(key), false); err != nil || string(it.Value) != value {
				t.Fatalf("%s: %q, %v; lost: %q", key, it.Value, err, n.tables.Lost())
			}
		}
	})
}

// TestOneSectorOfTheNewestTableCostsASoleNodeOnePartition is this test with a sector.
func TestOneBitInTheNewestTableLosesOneKey(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		want, dir := c.oldKeysAndANewOne(), c.nodes[0].cfg.DataDir
		c.restartAfter(0, func() { damageInTables(t, rot.Bit, datadir.Engine(dir), []byte(newestValue)) })
		for key, value := range want {
			if it, err := c.nodes[0].Get(t.Context(), []byte(key), false); err != nil || string(it.Value) != value {
				t.Fatalf("%s: %q, %v; lost: %q", key, it.Value, err, c.nodes[0].tables.Lost())
			}
		}
		if err := c.get(0, "new", false); !errors.Is(err, engine.ErrCorrupt) {
			t.Errorf("the damaged key: %v", err)
		}
		c.restartAfter(0, func() { // the node has replaced the table, and set it aside
			want["new"] = newestValue
			if got, report := c.salvageOf(dir); !maps.Equal(got, want) || !strings.Contains(report, `: "new".`) || strings.Contains(report, "SOME KEYS") {
				t.Errorf("%d of %d keys:\n%s", len(got), len(want), report)
			}
		})
	})
}

func TestOneBitInTheNewestTableCostsFewCopies(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachDamage(t, func(t *testing.T, kind rot.Kind) {
		c := newTestCluster(t, 3)
		c.oldKeysAndANewOne()
		c.restartAfter(2, func() { damageInTables(t, kind, datadir.Engine(c.nodes[2].cfg.DataDir), []byte(newestValue)) })
		c.wait("the repair", func() bool { st := c.nodes[2].scrubber.Stats(); return st.Restored > 0 && st.Damaged == 0 })
		if n, lost := c.nodes[2].scrubber.Stats().Restored, c.nodes[2].tables.Lost(); n > 2 || len(lost) > 0 { // a scrub may report it once more
			t.Errorf("%d replicas were copied; still lost: %q", n, lost)
		}
	})
}

// A node does not use a Meta with a corrected bit. With peers it gets a copy of the replica. Without, salvage saves all keys.
func TestOneBitInBookkeeping(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachDamage(t, func(t *testing.T, kind rot.Kind) {
		for _, nodes := range []int{1, 3} {
			c := newTestCluster(t, nodes)
			want, dir := c.oldKeysAndANewOne(), c.nodes[0].cfg.DataDir
			want["new"] = newestValue
			p, _ := c.nodes[0].router.Partition([]byte("new"))
			c.restartAfter(0, func() { c.damageInNewest(kind, dir, layout.MetaKey(p, layout.MetaRecord)) })
			if nodes > 1 {
				c.wait("the repair", func() bool { st := c.nodes[0].scrubber.Stats(); return st.Restored > 0 && st.Damaged == 0 })
				c.wait("all keys", func() bool { return c.storedAt(0, want) == len(want) })
				continue
			}
			c.restartAfter(0, func() {
				got, report := c.salvageOf(dir)
				doubt := map[rot.Kind]string{rot.Bit: "The bookkeeping of a replica on n1", rot.Sector: `outdated: from "new" to "nex"`}[kind]
				if !maps.Equal(got, want) || !strings.Contains(report, doubt) || strings.Contains(report, "started again") {
					t.Errorf("%d of %d keys:\n%s", len(got), len(want), report)
				}
			})
		}
	})
}

func TestOneBitInThePositionOfTheLogDamagesNoReplica(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachDamage(t, func(t *testing.T, kind rot.Kind) {
		c := newTestCluster(t, 1)
		c.oldKeysAndANewOne()
		dir := c.nodes[0].cfg.DataDir
		c.restartAfter(0, func() { c.damageInNewest(kind, dir, layout.MetaKey(ring.MetaPartition, 'l')) })
		lost, damaged := c.nodes[0].tables.Lost(), 0
		if kind == rot.Sector { // it also has the newest key
			p, _ := c.nodes[0].router.Partition([]byte("new"))
			lost, damaged = slices.DeleteFunc(lost, layout.PartitionRange(p).Overlaps), 1
		}
		if st := c.nodes[0].scrubber.Stats(); len(lost) > 0 || st.Damaged != damaged {
			t.Errorf("%d replicas are damaged; lost: %q", st.Damaged, lost)
		}
	})
}

// damageInNewest damages the value of a key of layout.BucketMeta, in the newest table that has it.
func (c *testCluster) damageInNewest(kind rot.Kind, dir string, key []byte) {
	c.t.Helper()
	const toValue = 3 + 8 + 3 // the rest of the key, version, flags
	// The first byte may be shared with the table's first key. A version is stored inverted.
	text := slices.Concat(key[1:], []byte("\xff\xff\xff\xff"))
	tables, err := filepath.Glob(filepath.Join(datadir.Engine(dir), "*.sst"))
	c.must("list the tables", err)
	for _, path := range slices.Backward(tables) {
		b, err := os.ReadFile(path)
		c.must("read a table", err)
		if at := bytes.Index(b, text); at >= 0 {
			c.must("damage", kind.File(path, at+toValue+1))
			return
		}
	}
	c.t.Fatalf("no table has %q", key)
}

// TestSalvageWithEachFileDamaged damages each file of the only node in turn, and then removes each. The node was killed while
// its raft log had a key that its tables had not.
func TestSalvageWithEachFileDamaged(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachDamage(t, func(t *testing.T, kind rot.Kind) {
		c := newTestCluster(t, 1)
		want, live, dir := c.oldKeysAndANewOne(), c.nodes[0].cfg.DataDir, t.TempDir()
		want["new"], want["logged"] = newestValue, "v"
		c.must("create the file LOST", c.nodes[0].tables.RecordLost(layout.DamageMark(0)))
		c.restartAfter(0, func() { c.must("copy", os.CopyFS(datadir.Engine(dir), os.DirFS(datadir.Engine(live)))) })
		c.must("put", c.put(0, "logged"))
		c.restartAfter(0, func() {
			c.must("copy", errors.Join(os.CopyFS(datadir.RaftLog(dir), os.DirFS(datadir.RaftLog(live))),
				os.CopyFS(datadir.Changes(dir), os.DirFS(datadir.Changes(live))), c.nodes[0].proc.Identity().Save(dir)))
		})
		rng, seen := rand.New(rand.NewPCG(1, 2)), make(map[string]bool)
		c.must("walk", filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
			if err != nil || e.IsDir() {
				return err
			}
			intact, err := os.ReadFile(path)
			used := len(bytes.TrimRight(intact, "\x00"))
			if err != nil || used == 0 {
				return err
			}
			seen[e.Name()], seen[filepath.Ext(path)] = true, true
			for _, at := range []int{0, rng.IntN(used), used - 1} {
				damaged := bytes.Clone(intact)
				kind.Apply(damaged, at)
				c.must("damage", os.WriteFile(path, damaged, 0o600))
				if kind == rot.Sector && filepath.Ext(path) == ".seg" { // nothing can correct that
					c.wantSavedOrExplained(dir, path, want)
				} else if got, report := c.salvageOf(dir); !maps.Equal(got, want) {
					t.Errorf("damage at byte %d of %s: %d of %d keys:\n%s", at, path, len(got), len(want), report)
				}
			}
			c.must("remove", os.Remove(path))
			c.wantSavedOrExplained(dir, path, want)
			return os.WriteFile(path, intact, 0o600)
		}))
		for _, kind := range []string{"node.json", "STATE", "MANIFEST", "LOST", ".sst", ".seg", "SYNCED"} {
			if !seen[kind] {
				t.Errorf("the directory has no %s", kind)
			}
		}
	})
}

// wantSavedOrExplained checks the salvage of a directory that lacks a file, or a sector of its raft log. Only a segment of that log has
// the only copy of a key. The key is saved if the sector has only later records.
func (c *testCluster) wantSavedOrExplained(dir, removed string, want map[string]string) {
	c.t.Helper()
	got, report := c.salvageOf(dir)
	explanation := ""
	if want = maps.Clone(want); filepath.Ext(removed) == ".seg" {
		if _, saved := got["logged"]; !saved {
			delete(want, "logged")
			explanation = "The newest writes of n1"
		}
	} else if filepath.Ext(removed) == ".sst" {
		explanation = filepath.Base(removed) + " is damaged: the file is missing"
	}
	if !maps.Equal(got, want) || !strings.Contains(report, explanation) {
		c.t.Errorf("without %s: %d of %d keys, and the report must say %q:\n%s", removed, len(got), len(want), explanation, report)
	}
}
