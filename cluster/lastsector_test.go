package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/offline"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// logEnd returns the last segment of a data directory, and the end of its records.
func (c *testCluster) logEnd(dir string) (path string, end int) {
	c.t.Helper()
	paths, err := filepath.Glob(filepath.Join(datadir.RaftLog(dir), "*.seg"))
	c.must("list the segments", err)
	path = paths[len(paths)-1]
	b, err := os.ReadFile(path)
	c.must("read a segment", err)
	return path, len(bytes.TrimRight(b, "\x00"))
}

// writeIntoLastSector writes the keys one after the other, until that has happened between two syncs of the engine of node i, and
// has filled at least so many bytes of a new sector of its log. It returns their value.
func (c *testCluster) writeIntoLastSector(i int, names []string, atLeast int) string {
	c.t.Helper()
	mark := func() uint64 {
		v := c.nodes[i].engine.View()
		defer v.Close()
		record, err := layout.DurableLogRecord(v)
		c.must("read the position of the log", err)
		return record
	}
	for attempt := range 500 {
		c.flush(i)
		value, before := fmt.Sprint("attempt ", attempt), mark()
		_, from := c.logEnd(c.nodes[i].cfg.DataDir)
		for _, key := range names {
			_, _, err := c.nodes[0].Write(c.t.Context(), keys.Write{Key: []byte(key), Value: []byte(value)})
			c.must("put", err)
		}
		synctest.Wait()
		_, end := c.logEnd(c.nodes[i].cfg.DataDir)
		if start := (end - 1) / rot.SectorBytes * rot.SectorBytes; start >= from && end-start >= atLeast && mark() == before {
			return value
		}
	}
	c.t.Fatal("the writes never began a sector")
	return ""
}

// killedCopy returns the configuration of node i with a copy of its directory, as kill -9 would leave it now.
func (c *testCluster) killedCopy(i int) Config {
	c.t.Helper()
	synctest.Wait()
	cfg, dir := c.nodes[i].cfg, filepath.Join(c.t.TempDir(), "killed")
	c.must("copy", os.CopyFS(dir, os.DirFS(cfg.DataDir)))
	cfg.Peer, cfg.Gossip, cfg.DataDir = c.nodes[i].peerAddr(), c.nodes[i].gossip.Addr(), dir
	return cfg
}

func (c *testCluster) zeroLastSector(dir string) {
	c.t.Helper()
	path, end := c.logEnd(dir)
	c.must("damage", rot.Sector.File(path, end-1))
}

// lacking returns the keys that a linearizable read at n does not find with the value.
func (c *testCluster) lacking(n *Node, keys []string, value string) (lost []string) {
	c.t.Helper()
	for _, key := range keys {
		eventually(c.t, func() error {
			ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
			defer cancel()
			it, err := n.Get(ctx, []byte(key), false)
			if err != nil && !errors.Is(err, engine.ErrNotFound) {
				return err
			}
			if string(it.Value) != value {
				lost = append(lost, key)
			}
			return nil
		})
	}
	return lost
}

// n3 is behind. n1 and n2 acknowledge writes, and crash. One sector of n2's log turns to zeros. n2 and n3 start before n1.
// n2 may refuse to start. Otherwise the writes must be there: n1 has all of them.
func TestZeroedLastSectorLosesNoAcknowledgedWrite(t *testing.T) {
	for name, tc := range map[string]struct {
		keys, bytes int
		intact      bool
	}{"control without damage": {1, 1, true}, "one write": {1, 1, false}, "twenty writes": {20, 2000, false}} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := newTestCluster(t, 3)
				third := c.nodes[2].cfg
				third.Peer, third.Gossip = c.nodes[2].peerAddr(), c.nodes[2].gossip.Addr()
				c.close(2, c.nodes[2])
				time.Sleep(2 * time.Second)
				var keys []string
				for k := range tc.keys {
					keys = append(keys, fmt.Sprint("paid/", k))
				}
				value := c.writeIntoLastSector(1, keys, tc.bytes)
				first, second := c.killedCopy(0), c.killedCopy(1)
				c.close(0, c.nodes[0])
				c.close(1, c.nodes[1])
				if !tc.intact {
					c.zeroLastSector(second.DataDir)
				}

				n2, err := Start(second)
				if !tc.intact && errors.Is(err, raftlog.ErrCorrupt) {
					return
				}
				c.must("start n2", err)
				defer n2.Close()
				n3 := start(t, third)
				if lost := c.lacking(n3, keys, value); len(lost) > 0 {
					t.Errorf("n2 and n3 serve without %d of %d acknowledged writes", len(lost), len(keys))
				}
				n1, err := Start(first)
				c.must("start n1", err)
				defer n1.Close()
				time.Sleep(30 * time.Second)
				if lost := c.lacking(n3, keys, value); len(lost) > 0 {
					t.Errorf("30 s after the start of n1, %d are still lost; errors of n1, n2, n3: %v, %v, %v", len(lost), n1.Err(), n2.Err(), n3.Err())
				}
			})
		})
	}
}

// The zeroed sector has the only copy of a write that the engine has not synced.
func TestSalvageNamesAZeroedLastSector(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		value := c.writeIntoLastSector(0, []string{"logged"}, 1)
		dir := c.killedCopy(0).DataDir
		c.zeroLastSector(dir)
		if got, report := c.salvageOf(dir); got["logged"] != value && !strings.Contains(report, "The newest writes of n1") {
			t.Errorf("the key is %q instead of %q, and the report is:\n%s", got["logged"], value, report)
		}
	})
}

// Check finds the loss. Salvage saves the writes before the sector, which only the log has, and does not call the result complete.
func TestCheckAndSalvageOfALogWithoutItsEnd(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.flush(0)
		c.must("put", c.put(0, "early"))
		_, _, err := c.nodes[0].Write(t.Context(), keys.Write{Key: []byte("last"), Value: bytes.Repeat([]byte("x"), 2*rot.SectorBytes)})
		c.must("put", err)
		dir := c.killedCopy(0).DataDir
		c.zeroLastSector(dir)

		n, err := offline.Open(t.Context(), dir, offline.Options{Temp: t.TempDir()})
		c.must("open", err)
		defer n.Close()
		found, err := offline.Check(t.Context(), n)
		c.must("check", err)
		if len(found.Node) != 1 || !strings.Contains(found.Node[0].Error(), "its end was cut off") {
			t.Errorf("check finds %v", found.Node)
		}
		got, report := c.salvageOf(dir)
		if got["early"] != "v" || got["last"] != "" {
			t.Errorf("the keys are %q and %.9q, want only the first", got["early"], got["last"])
		}
		if !strings.Contains(report, "The newest writes of n1") || strings.Contains(report, "can also be started again") {
			t.Errorf("the report is:\n%s", report)
		}
	})
}
