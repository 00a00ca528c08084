package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

// depotIndex returns an index that orders the keys below a prefix by their depots.
func depotIndex(name, prefix string) fieldindex.Definition {
	return fieldindex.Definition{Name: name, Prefix: []byte(prefix), Fields: []fieldindex.Field{{Pointer: "/depot", Type: fieldindex.Text}}}
}

// newDepotCluster returns a cluster with these indexes.
func newDepotCluster(t *testing.T, nodes int, definitions ...fieldindex.Definition) *testCluster {
	t.Helper()
	c := newTestCluster(t, nodes, func(c *Config) { c.Tick = 100 * time.Millisecond })
	c.define(definitions...)
	return c
}

func (c *testCluster) define(definitions ...fieldindex.Definition) {
	c.t.Helper()
	for _, d := range definitions {
		_, err := c.nodes[0].Indexes().Create(c.t.Context(), d)
		c.must("create "+d.Name, err)
	}
}

func (c *testCluster) putDepot(key, depot string) {
	c.t.Helper()
	_, _, err := c.nodes[0].Write(c.t.Context(), keys.Write{Key: []byte(key), Value: fmt.Appendf(nil, `{"depot":%q}`, depot)})
	c.must("put", err)
}

// putParcels writes records below parcels/ whose depots have another order than their keys.
func (c *testCluster) putParcels(n int) {
	c.t.Helper()
	for i := range n {
		c.putDepot(fmt.Sprintf("parcels/%02d", i), fmt.Sprint("d", i*7%5))
	}
}

// wantDefinitions requires that the cluster has exactly these indexes.
func (c *testCluster) wantDefinitions(when string, want ...fieldindex.Definition) {
	c.t.Helper()
	set, err := c.nodes[0].Indexes().Current(c.t.Context())
	c.must("read the definitions", err)
	if got := set.Definitions(); !fieldindex.SameDefinitions(got, want) {
		c.t.Fatalf("%s the cluster has the indexes %q, want %q", when, got, want)
	}
}

// wantSortedByDepot requires that the first answer of an index is a sorted listing of so many records.
func (c *testCluster) wantSortedByDepot(name string, records int) {
	c.t.Helper()
	ctx, n := c.t.Context(), c.nodes[0]
	x, err := n.Indexes().Find(ctx, name, 0)
	c.must("find the index", err)
	all := listing.List{Limit: 10_000, MaxBytes: 16 << 20}
	listed, err := n.List(ctx, all)
	c.must("list", err)
	want := slices.DeleteFunc(listed.Items, func(it keys.Item) bool { return !x.Covers(it.Key) })
	depot := func(it keys.Item) string {
		var parcel struct{ Depot string }
		c.must("decode", json.Unmarshal(it.Value, &parcel))
		return parcel.Depot
	}
	slices.SortStableFunc(want, func(a, b keys.Item) int { return cmp.Compare(depot(a), depot(b)) })

	all.Start, all.End, err = x.Bounds(fieldindex.Query{})
	c.must("bounds", err)
	var got listing.Page
	c.wait("the index", func() bool {
		got, err = n.Query(ctx, x, all)
		return !errors.Is(err, fieldindex.ErrBuilding)
	})
	c.must("query", err)
	same := func(a, b keys.Item) bool { return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) }
	if len(want) != records || !slices.EqualFunc(got.Items, want, same) {
		c.t.Fatalf("%s has %d records and the listing %d, want %d in the same order", name, len(got.Items), len(want), records)
	}
}

func (c *testCluster) restore(file []byte) (backups.Restored, error) {
	return c.nodes[0].restores.Restore(c.t.Context(), bytes.NewReader(file), backups.RestoreOptions{})
}

func (c *testCluster) headerOf(file []byte) backupfile.Header {
	c.t.Helper()
	r, err := backupfile.NewArchiveReader(bytes.NewReader(file))
	c.must("read the header", err)
	defer r.Close()
	return r.Header
}

// backupOfIndexes returns a backup without keys. With nil, its header lacks the definitions.
func backupOfIndexes(definitions []fieldindex.Definition) []byte {
	var file bytes.Buffer
	w, _ := backupfile.NewWriter(&file, backupfile.Header{ID: 1, Cluster: "other", Created: time.Now(), Indexes: definitions})
	_ = w.Close(0, nil) // a Buffer has no errors
	return file.Bytes()
}

func TestRestoreAndImportOfABackupWithIndexes(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		parcels, own := depotIndex("depots", "parcels/"), depotIndex("depots", "own/")
		from := newDepotCluster(t, 1)
		if h := from.headerOf(from.backup("")); h.Indexes == nil || len(h.Indexes) > 0 {
			t.Errorf("the backup of a cluster without indexes has %#v", h.Indexes)
		}
		from.define(parcels)
		from.putParcels(20)
		if h := from.headerOf(from.backup("parcels/")); h.Indexes != nil {
			t.Errorf("the backup of a prefix has %#v", h.Indexes)
		}
		file := from.backup("")

		to := newDepotCluster(t, 1, own)
		to.interruptRestore(file)
		to.wantDefinitions("during the restore", parcels)
		if err := to.nodes[0].Indexes().Drop(t.Context(), "depots"); !errors.Is(err, worker.ErrRestoring) {
			t.Errorf("a drop during the restore: %v", err)
		}
		to.interruptRestore(file)
		to.must("undo", to.nodes[0].restores.GiveUp(t.Context(), ""))
		to.wantDefinitions("after the undo", own)

		StartTxns(t, to.nodes[0])
		_, err := to.nodes[0].restores.Import(t.Context(), bytes.NewReader(file), backups.ImportOptions{Prefix: []byte("parcels/"), Into: []byte("own/")})
		to.must("import", err)
		to.wantDefinitions("after the import", own)
		to.wantSortedByDepot("depots", 20)
		if _, err := to.restore(file); !errors.Is(err, backups.ErrNotEmpty) {
			t.Errorf("a restore into a cluster with keys: %v", err)
		}
		to.wantDefinitions("after a refused restore", own)

		for i := range 20 {
			to.must("delete", to.delete(0, fmt.Sprintf("own/%02d", i)))
		}
		if done, err := to.restore(file); err != nil || done.Indexes != 1 {
			t.Fatalf("restore: %+v, %v", done, err)
		}
		to.must("an undo without a restore", to.nodes[0].restores.GiveUp(t.Context(), ""))
		to.wantDefinitions("after the restore", parcels)
		to.wantSortedByDepot("depots", 20)
	})
}

func TestRestoreGoesByTheDefinitionsInTheHeader(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		own, unknown := depotIndex("own", "own/"), depotIndex("unknown", "")
		unknown.Fields[0].Type = "color"
		c := newDepotCluster(t, 1, own)
		for _, definitions := range [][]fieldindex.Definition{{unknown}, {depotIndex("twice", "a/"), depotIndex("twice", "b/")}} {
			if _, err := c.restore(backupOfIndexes(definitions)); !errors.Is(err, backups.ErrBadBackup) || c.nodes[0].Restoring() {
				t.Errorf("a restore of %q: %v", definitions, err)
			}
		}
		_, err := c.restore(backupOfIndexes(nil))
		c.must("restore", err)
		c.wantDefinitions("after a backup that does not know its indexes", own)
		_, err = c.restore(backupOfIndexes([]fieldindex.Definition{}))
		c.must("restore", err)
		c.wantDefinitions("after a backup without indexes")

		interrupted := backupOfIndexes([]fieldindex.Definition{own})
		c.interruptRestore(interrupted)
		c.must("undo", c.nodes[0].restores.GiveUp(t.Context(), ""))
		c.define(own)
		c.must("undo again", c.nodes[0].restores.GiveUp(t.Context(), ""))
		c.wantDefinitions("after a repeated undo", own)
	})
}

// JSON needs six bytes for each character of these fields. The metadata has two such sets during the second restore.
func TestBackupOfTheLongestDefinitions(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newDepotCluster(t, 1)
		for _, letter := range []string{"a", "b"} {
			var longest []fieldindex.Definition
			field := fieldindex.Field{Pointer: "/" + strings.Repeat("<", 255), Type: fieldindex.Boolean}
			for i := range fieldindex.MaxIndexes {
				longest = append(longest, fieldindex.Definition{
					Name:   fmt.Sprintf("%s%0*d", letter, fieldindex.MaxNameBytes-1, i),
					Prefix: fmt.Appendf(nil, "%0*d", fieldindex.MaxPrefixBytes, i),
					Fields: slices.Repeat([]fieldindex.Field{field}, fieldindex.MaxFields),
				})
			}
			_, err := c.restore(backupOfIndexes(longest))
			c.must("restore", err)
			file := c.backup("")
			if !fieldindex.SameDefinitions(c.headerOf(file).Indexes, longest) {
				t.Error("the backup has other definitions")
			}
			if len(file) > 512<<10 { // an archiver tells whether a file is unchanged only within its first MiB
				t.Errorf("the backup has %d bytes", len(file))
			}
		}
	})
}

// leaderlessRegistry answers no read.
type leaderlessRegistry struct{ backups.IndexRegistry }

func (leaderlessRegistry) Current(ctx context.Context) (fieldindex.Set, error) {
	<-ctx.Done()
	return fieldindex.Set{}, context.Cause(ctx)
}

// A backup must not claim that the cluster has no indexes, or leave them out, because it cannot read them.
func TestBackupFailsWithoutItsDefinitions(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newDepotCluster(t, 1, depotIndex("depots", "parcels/"))
		archive := c.beginArchive()
		n := c.nodes[0]
		cfg := n.backupConfig()
		cfg.Indexes = leaderlessRegistry{}
		n.backups = backups.NewTaker(cfg, n.backupViews, n.backupViews.Ask)
		start := func() io.Writer {
			t.Error("the file has begun")
			return io.Discard
		}
		for _, err := range []error{n.backups.Write(t.Context(), nil, start), n.backups.WriteChanges(t.Context(), archive.header.Position, start)} {
			if !errors.Is(err, router.ErrUnavailable) {
				t.Errorf("got %v, want ErrUnavailable", err)
			}
		}
		c.backup("parcels/")
	})
}

func TestStandbyAdoptsTheDefinitionsOfEachStep(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		first, second, own := depotIndex("first", "parcels/"), depotIndex("second", "parcels/"), depotIndex("own", "own/")
		p := newStandbyPair(t, 1, func(*Config) {})
		c := p.standby
		c.define(own)
		p.source.define(first)
		p.source.putParcels(10)
		p.step(0)
		c.wantDefinitions("after the first step", first)
		if _, err := c.nodes[0].Indexes().Create(t.Context(), own); !errors.Is(err, worker.ErrRestoring) {
			t.Errorf("a create at the standby: %v", err)
		}

		from, outdated := p.applied, p.nextFile()
		c.must("load", p.load(0, outdated))
		p.source.must("drop", p.source.nodes[0].Indexes().Drop(t.Context(), first.Name))
		p.source.define(second)
		p.step(0)
		_, err := c.nodes[0].Standby().Load(t.Context(), from, standby.Point{Cursor: "late", Time: time.Now()}, bytes.NewReader(outdated))
		if !errors.Is(err, standby.ErrConflict) {
			t.Errorf("the late copy of a step: %v", err)
		}
		c.wantDefinitions("after three steps", second)

		c.must("undo", c.nodes[0].restores.GiveUp(t.Context(), c.nodes[0].ClusterID()))
		c.wantDefinitions("after the undo", own)
		p.applied = ""
		p.step(0)
		p.source.putDepot("parcels/03", "moved")
		p.source.must("delete", p.source.delete(0, "parcels/04"))
		p.step(0)
		p.promote()
		c.wantSortedByDepot(second.Name, 9)
	})
}
