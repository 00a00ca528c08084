package offline_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/offline"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// crowded returns a cluster in which partition 1 has many blocks. The key chunked has a value in chunks.
func crowded(t *testing.T) (w *world, keys []string, chunked string) {
	t.Helper()
	w, keys = written(t)
	g := w.groups[1]
	for n := range 100 {
		key := w.newKey(g)
		value := bytes.Repeat([]byte("<"+key+">"), 50)
		if n == 0 {
			chunked, value = key, bytes.Repeat(value, 500)
		}
		g.propose(&command.Command{Kind: command.KindPut, Key: []byte(key), Value: value})
		keys = append(keys, key)
	}
	for i := range nodes {
		g.has[i], g.knows[i] = len(g.entries), len(g.entries)
	}
	return w, keys, chunked
}

// onDisk returns an engine that has the contents of another in one table.
func onDisk(t *testing.T, from engine.Engine, c badgerdb.Config) *badgerdb.Engine {
	t.Helper()
	var writes []engine.Write
	v := from.View()
	defer v.Close()
	err := v.Scan(nil, nil, false, func(key, value []byte) (bool, error) {
		writes = append(writes, engine.Write{Key: bytes.Clone(key), Value: bytes.Clone(value)})
		return true, nil
	})
	e := must(badgerdb.Open(c))
	if err := errors.Join(err, e.WriteAll(writes)); err != nil {
		t.Fatal(err)
	}
	return e
}

// withDamagedTable returns node i after it has applied its log, and its table has lost the record in the middle of a key's value.
func withDamagedTable(t *testing.T, kind rot.Kind, w *world, i int, key string) *offline.Node {
	t.Helper()
	n := w.stopped(i)
	must(offline.Check(t.Context(), n)) // applies the log
	c := badgerdb.Config{Dir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), Salvage: true}
	if err := onDisk(t, n.Engine, c).Close(); err != nil {
		t.Fatal(err)
	}
	table := must(filepath.Glob(filepath.Join(c.Dir, "*.sst")))[0]
	b, part := must(os.ReadFile(table)), []byte("<"+key+">")
	kind.Apply(b, (bytes.Index(b, part)+bytes.LastIndex(b, part))/2)
	if err := os.WriteFile(table, b, 0o600); err != nil {
		t.Fatal(err)
	}
	n.Engine = must(badgerdb.Open(c))
	t.Cleanup(func() { n.Engine.Close() })
	return n
}

// unreadable returns how many of the keys the damaged table of n has lost. A bit costs at most one, and a sector those of two blocks.
func unreadable(t *testing.T, kind rot.Kind, n *offline.Node, keys []string) (count int) {
	t.Helper()
	v := n.Engine.View()
	defer v.Close()
	for _, key := range keys {
		if _, err := storage.Get(v, 1, []byte(key)); errors.Is(err, engine.ErrCorrupt) {
			count++
		}
	}
	if most := map[rot.Kind]int{rot.Bit: 1, rot.Sector: 26}[kind]; count > most {
		t.Errorf("a %s has cost %d keys, more than %d", kind, count, most)
	}
	return count
}

// doubt returns how a report names a damaged key of crowded. The sector in the middle of the small values costs a range.
func doubt(kind rot.Kind, key, chunked string) string {
	if kind == rot.Sector && key != chunked {
		return `outdated: from "k204" to "k303".`
	}
	return fmt.Sprintf("outdated: %q.", key)
}

func TestWholeReplicaIsPreferred(t *testing.T) {
	rot.Each(t, testWholeReplicaIsPreferred)
}

func testWholeReplicaIsPreferred(t *testing.T, kind rot.Kind) {
	w, keys, _ := crowded(t)
	found := []*offline.Node{withDamagedTable(t, kind, w, 0, keys[50]), w.stopped(1)}
	report, got := salvaged(t, found...)
	if len(got) != len(keys) || len(report.Damaged) != 1 || report.Taken[1].Node != found[1] || !report.Taken[1].Whole {
		t.Errorf("%d of %d keys:\n%s", len(got), len(keys), report.Text(found, time.Now()))
	}
}

// The last replica has lost an item, or a chunk of one, and its log does not go back so far. All other keys are salvaged.
func TestLastReplicaHasLostKeys(t *testing.T) {
	rot.Each(t, testLastReplicaHasLostKeys)
}

func testLastReplicaHasLostKeys(t *testing.T, kind rot.Kind) {
	w, keys, chunked := crowded(t)
	for _, lost := range []string{keys[50], chunked} {
		n := forgetLog(t, withDamagedTable(t, kind, w, 0, lost))
		f, err := offline.Check(t.Context(), n)
		if err != nil || len(f.Node) != 0 || len(f.Replicas) != 1 || !strings.HasPrefix(fmt.Sprint(f.Replicas), "[partition 1: a damaged table") {
			t.Errorf("check: %+v, %v", f, err)
		}
		missing := unreadable(t, kind, n, keys)
		report, got := salvaged(t, n)
		text := report.Text([]*offline.Node{n}, time.Now())
		if got[lost] || len(got) != len(keys)-missing || !strings.Contains(text, "SOME KEYS of partition 1") {
			t.Errorf("%d of %d keys; the lost one: %t\n%s", len(got), len(keys), got[lost], text)
		}
		if !strings.Contains(text, doubt(kind, lost, chunked)) {
			t.Errorf("the report does not name %s:\n%s", lost, text)
		}
	}
}

// The node stopped while it replaced a damaged replica. Salvage finishes that from the received file.
func TestInterruptedRepair(t *testing.T) {
	rot.Each(t, testInterruptedRepair)
}

func testInterruptedRepair(t *testing.T, kind rot.Kind) {
	w, keys, _ := crowded(t)
	n := withDamagedTable(t, kind, w, 0, keys[50])
	file := filepath.Join(t.TempDir(), "a.snap")
	var received bytes.Buffer
	v := w.groups[1].engine.View()
	defer v.Close()
	if err := errors.Join(snapshot.Write(v, 1, &received), os.WriteFile(file, received.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	must(must(snapshot.NewInstaller(n.Engine, 1, &received, file)).Step())
	n.Snapshot = func(name string) (io.ReadCloser, error) { return os.Open(name) }
	if report, got := salvaged(t, n); len(got) != len(keys) || len(report.Damaged) > 0 {
		t.Errorf("%d of %d keys; %+v", len(got), len(keys), report.Damaged)
	}
}

// A node that finds damage while it runs marks the replica before it knows the lost keys. The mark costs no further key.
func TestMarkedReplicaHasLostKeys(t *testing.T) {
	rot.Each(t, testMarkedReplicaHasLostKeys)
}

func testMarkedReplicaHasLostKeys(t *testing.T, kind rot.Kind) {
	w, keys, _ := crowded(t)
	n := withDamagedTable(t, kind, w, 0, keys[50])
	_, want := salvaged(t, n)
	n = withDamagedTable(t, kind, w, 0, keys[50])
	if err := n.Engine.(*badgerdb.Engine).RecordLost(layout.DamageMark(1)); err != nil {
		t.Fatal(err)
	}
	report, got := salvaged(t, n)
	text := report.Text([]*offline.Node{n}, time.Now())
	if len(got) != len(want) || !strings.Contains(text, "SOME KEYS of partition 1") || !strings.Contains(text, doubt(kind, keys[50], "")) {
		t.Errorf("%d keys, want %d:\n%s", len(got), len(want), text)
	}
}

func TestDamagedIndexIsReportedAndLosesNoKey(t *testing.T) {
	w, keys, _ := crowded(t)
	for _, damaged := range []bool{false, true} {
		n := w.stopped(0)
		for !must(storage.BuildIndex(n.Engine, feature.Newest)) {
		}
		salvaged(t, n) // applies the log, which must maintain the index
		if damaged {
			b := n.Engine.Batch()
			if err := errors.Join(b.Delete(layout.AppendItemKey(nil, layout.IndexPartition, []byte(keys[50]))), b.Commit()); err != nil {
				t.Fatal(err)
			}
		}
		f := must(offline.Check(t.Context(), n))
		if len(f.Node) != 0 || f.Damaged() != damaged || damaged && !errors.Is(f.Replicas[0], storage.ErrBadIndex) {
			t.Errorf("damaged %t: %+v", damaged, f)
		}
		if report, got := salvaged(t, n); len(got) != len(keys) || len(report.Damaged) != 0 {
			t.Errorf("damaged %t: %d of %d keys, %+v", damaged, len(got), len(keys), report.Damaged)
		}
	}
}
