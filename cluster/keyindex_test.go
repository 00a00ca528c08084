package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
)

// damageInIndex damages the entry of the key index that has a text. Its first copy in the only table is in the item's key.
func damageInIndex(t *testing.T, kind rot.Kind, dir string, text []byte) {
	t.Helper()
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range tables {
		b, err := os.ReadFile(path)
		if err != nil || bytes.Count(b, text) < 2 {
			continue
		}
		at := bytes.Index(b, text) + len(text)
		at += bytes.Index(b[at:], text)
		if err := kind.File(path, at); err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Fatal("no table has the entry")
}

// A single node has no other replica to repair anything from.
func TestDamagedKeyIndexIsRebuilt(t *testing.T) {
	t.Parallel()
	withEachDamage(t, func(t *testing.T, kind rot.Kind) {
		const keys = 40
		c := newTestCluster(t, 1)
		suffix := func(i int) string { return strings.Repeat(fmt.Sprintf("<%02d>", i), 200) }
		for i := range keys {
			c.must("put", c.put(0, fmt.Sprintf("%02d/%s", i, suffix(i))))
		}
		complete := func() bool {
			v := c.nodes[0].engine.View()
			defer v.Close()
			items, _, err := storage.ScanIndex(v, storage.IndexScanOptions{Partitions: func(ring.PartitionID) bool { return true }})
			if err == nil && len(items) != keys || err != nil && !errors.Is(err, storage.ErrNoIndex) {
				t.Fatalf("the index gives %d of %d keys, %v", len(items), keys, err)
			}
			return err == nil
		}
		damage := func() { damageInIndex(t, kind, datadir.Engine(c.nodes[0].cfg.DataDir), []byte(suffix(keys/2))) }
		for _, running := range []bool{true, false} {
			c.flush(0)
			c.must("compact", c.nodes[0].tables.Compact())
			if !complete() {
				t.Fatal("the index is incomplete")
			}
			if !running {
				c.restartAfter(0, damage)
			} else if damage(); complete() {
				t.Fatal("the scan has not met the damage")
			}
			n := c.nodes[0]
			c.wait("the index", complete)
			n.scrubber.Pass(t.Context())
			if st := n.scrubber.Stats(); st.Damaged > 0 || st.Restored > 0 || len(n.tables.Lost()) > 0 || !complete() {
				t.Fatalf("running %t: %+v, lost %v", running, st, n.tables.Lost())
			}
		}
	})
}
