package cluster

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/offline"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/layout"
)

// openStopped opens the directory of node i, which must have stopped. The caller closes it.
func (c *testCluster) openStopped(i int) *offline.Node {
	c.t.Helper()
	n, err := offline.Open(c.t.Context(), c.nodes[i].cfg.DataDir, offline.Options{Temp: c.t.TempDir()})
	c.must("open", err)
	return n
}

// salvagedFile returns the backup that salvage makes of node i, and its report.
func (c *testCluster) salvagedFile(i int) ([]byte, string) {
	c.t.Helper()
	nodes := []*offline.Node{c.openStopped(i)}
	var file bytes.Buffer
	report, err := offline.Salvage(c.t.Context(), nodes, &file)
	c.must("salvage", errors.Join(err, nodes[0].Close()))
	return file.Bytes(), report.Text(nodes, time.Now())
}

// findings checks node i, after change has changed the copy of its engine.
func (c *testCluster) findings(i int, change func(engine.Batch) error) *offline.Findings {
	c.t.Helper()
	n := c.openStopped(i)
	b := n.Engine.Batch()
	c.must("change the copy", errors.Join(change(b), b.Commit()))
	f, err := offline.Check(c.t.Context(), n)
	c.must("check", errors.Join(err, n.Close()))
	return f
}

func TestCheckAndSalvageOfANodeWithAnIndex(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		parcels := depotIndex("depots", "parcels/")
		c := newDepotCluster(t, 1, parcels)
		c.putParcels(20)
		c.wantSortedByDepot(parcels.Name, 20)
		c.close(0, c.nodes[0])

		if f := c.findings(0, func(engine.Batch) error { return nil }); f.Damaged() {
			t.Errorf("an intact node: %+v", f)
		}
		f := c.findings(0, func(b engine.Batch) error {
			start, end := layout.BucketRange(layout.IndexPartition, layout.BucketFieldEntry)
			return b.Scan(start, end, true, func(key, _ []byte) (bool, error) { return false, b.Delete(key) })
		})
		if len(f.Node) > 0 || len(f.Replicas) != 1 || !errors.Is(f.Replicas[0], fieldindex.ErrDamaged) {
			t.Errorf("a node that lacks an entry: %+v", f)
		}

		file, report := c.salvagedFile(0)
		if !strings.Contains(report, "Nothing is missing.") {
			t.Error(report)
		}
		to := newDepotCluster(t, 1)
		_, err := to.restore(file)
		to.must("restore", err)
		to.wantDefinitions("after the restore", parcels)
		to.wantSortedByDepot(parcels.Name, 20)
	})
}

// Two records swap their values, or their first chunks, behind the back of the index. Values in chunks are read after the scan.
func TestQueryNoticesAnEntryThatContradictsItsRecord(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 200_000} {
		inVirtualTime(t, func(t *testing.T) {
			c := newDepotCluster(t, 1, depotIndex("depots", "{p}/"))
			c.putDepot("{p}/1", strings.Repeat("a", size))
			c.putDepot("{p}/2", strings.Repeat("b", size))
			c.awaitEntries()
			p, swapped := c.partitionOfKey("{p}/"), make(chan error, 1)
			c.must("swap", c.nodes[0].executor.Wait(t.Context(), func(*worker.Worker) {
				b := c.nodes[0].engine.Batch()
				one, two := layout.AppendItemKey(nil, p, []byte("{p}/1")), layout.AppendItemKey(nil, p, []byte("{p}/2"))
				if size > engine.MaxValueBytes {
					one, two = layout.ItemChunkKey(p, []byte("{p}/1"), 0), layout.ItemChunkKey(p, []byte("{p}/2"), 0)
				}
				first, err1 := b.Get(one)
				second, err2 := b.Get(two)
				first, second = bytes.Clone(first), bytes.Clone(second)
				swapped <- errors.Join(err1, err2, b.Set(one, second), b.Set(two, first), b.Commit())
			}))
			c.must("swap", <-swapped)
			c.wantSortedByDepot("depots", 2)
		})
	}
}

// All replicas have lost one record, whose old value is still in their tables. Each of three has lost another one too.
func TestIndexLacksTheKeysThatWereGivenUp(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, lost := range [][][]int{{{5}}, {{1, 5}, {2, 5}, {3, 5}}} {
		inVirtualTime(t, func(t *testing.T) {
			c := newDepotCluster(t, len(lost), depotIndex("depots", "{ledger}/"))
			for _, factor := range []int{3, 7} {
				for i := range ledgerKeys {
					c.putDepot(string(ledgerKey(i)), fmt.Sprint("d", i*factor%5))
				}
				c.awaitEntries()
			}
			p := c.partitionOfKey("{ledger}/")
			var ranges [][]engine.KeyRange
			for _, keys := range lost {
				ranges = append(ranges, ledgerItems(p, keys...))
			}
			c.loseRanges(ranges...)
			c.giveUp(0, p)
			c.wantEqual(p)
			c.wantSortedByDepot("depots", ledgerKeys-1)
			c.awaitEntries()
		})
	}
}

// awaitEntries waits until each node has applied all writes and has all indexes in its tables, and verifies the entries.
func (c *testCluster) awaitEntries() {
	c.t.Helper()
	ctx := c.t.Context()
	applied, err := c.nodes[0].watches.AppliedIndexes(ctx)
	c.must("applied indexes", err)
	for i, n := range c.nodes {
		c.wait("the writes and the indexes", func() bool {
			v := n.engine.View()
			defer v.Close()
			for p, index := range applied {
				if m, err := layout.ReadMeta(v, ring.PartitionID(p)); err != nil || m.Applied < index {
					return false
				}
			}
			progress, err := n.Indexes().Local(ctx, false)
			return err == nil && len(progress) == 1 && progress[0].Lacking == 0
		})
		c.flush(i)
		v := n.engine.View()
		checks, err := indexing.NewReader(v).Checks()
		for _, check := range checks {
			err = errors.Join(err, check(v))
		}
		v.Close()
		c.must("verify the entries", err)
	}
}

// The keys of entries contain the values of fields. A table loses some of them, and the tools and the node tell of that.
func TestNoReportOfDamagedEntriesShowsAField(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachDamage(t, func(t *testing.T, kind rot.Kind) {
		const records, private = 60, "private"
		var log nodeLog
		c := newTestCluster(t, 1, func(c *Config) {
			c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})
		c.define(depotIndex("depots", "parcels/"))
		depot := func(i int) string { return private + strings.Repeat(fmt.Sprintf("<%02d>", i), 60) }
		for i := range records {
			c.putDepot(fmt.Sprintf("parcels/%02d", i), depot(i))
		}
		c.awaitEntries()
		c.must("compact", c.nodes[0].tables.Compact())

		var told []string
		c.restartAfter(0, func() { // the text is in the record first, and then in its entry
			damageInIndex(t, kind, datadir.Engine(c.nodes[0].cfg.DataDir), []byte(depot(records / 2)[20:]))
			f := c.findings(0, func(engine.Batch) error { return nil })
			file, report := c.salvagedFile(0)
			if !f.Damaged() || c.headerOf(file).Keys != records || len(c.headerOf(file).Indexes) != 1 {
				t.Errorf("check has found %+v, and salvage has saved %+v", f, c.headerOf(file))
			}
			told = append(told, fmt.Sprint(f.Node, f.Replicas), report)
		})
		ready(t, c.nodes[0])
		c.wantSortedByDepot("depots", records)
		c.nodes[0].scrubber.Pass(t.Context())
		losses, lossErr := c.nodes[0].lost.Preview(t.Context())
		health, healthErr := c.nodes[0].Health(t.Context())
		if len(losses) > 0 || !log.contains("field indexes") {
			t.Errorf("the losses are %+v, and the log is:\n%s", losses, &log)
		}
		asNumbers := strings.Trim(fmt.Sprintf("%d", []byte(private)), "[]")
		for _, text := range append(told, log.String(), fmt.Sprint(health, healthErr, lossErr)) {
			for _, form := range []string{private, hex.EncodeToString([]byte(private)), asNumbers} {
				if strings.Contains(text, form) {
					t.Errorf("the value of a field is in:\n%s", text)
				}
			}
		}
	})
}
