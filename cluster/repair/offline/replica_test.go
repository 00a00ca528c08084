package offline_test

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/offline"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// written returns a cluster in which all nodes have one key of each partition, and the keys.
func written(t *testing.T) (w *world, keys []string) {
	t.Helper()
	w = newWorld(t, 1)
	for _, g := range w.groups {
		g.deposed = -1
		key := w.newKey(g)
		g.propose(&command.Command{Kind: command.KindPut, Key: []byte(key), Value: []byte("v")})
		for i := range nodes {
			g.has[i], g.knows[i] = 1, 1
		}
		keys = append(keys, key)
	}
	return w, keys
}

func salvaged(t *testing.T, nodes ...*offline.Node) (*offline.Report, map[string]bool) {
	t.Helper()
	var file bytes.Buffer
	report, err := offline.Salvage(t.Context(), nodes, &file)
	if err != nil {
		t.Fatal(err)
	}
	return report, keysOf(t, &file)
}

func set(t *testing.T, e engine.Engine, key, value []byte) {
	t.Helper()
	b := e.Batch()
	if err := errors.Join(b.Set(key, value), b.Commit()); err != nil {
		t.Fatal(err)
	}
}

// TestInterruptedInstallation stops a node while it installs a snapshot. Salvage finishes that from the received file.
func TestInterruptedInstallation(t *testing.T) {
	w, keys := written(t)
	n := w.stopped(0)
	g := w.groups[2]
	var received bytes.Buffer
	v := g.engine.View()
	if err := snapshot.Write(v, g.id, &received); err != nil {
		t.Fatal(err)
	}
	v.Close()
	in, err := snapshot.NewInstaller(n.Engine, g.id, bytes.NewReader(received.Bytes()), "a.snap")
	if err != nil {
		t.Fatal(err)
	}
	if done, err := in.Step(); done || err != nil {
		t.Fatalf("the first step: %t, %v", done, err)
	}
	n.Snapshot = func(name string) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(received.Bytes())), nil }
	if _, got := salvaged(t, n); !got[keys[2]] {
		t.Errorf("key %s is missing", keys[2])
	}
}

// TestDamagedReplica damages the replicas of one partition one after the other. The others are used, and at last the damaged ones.
func TestDamagedReplica(t *testing.T) {
	w, keys := written(t)
	for damaged := range nodes + 1 {
		var found []*offline.Node
		for i := range nodes {
			n := w.stopped(i)
			if i < damaged {
				set(t, n.Engine, layout.MetaKey(1, layout.MetaRecord), []byte("?"))
			}
			found = append(found, n)
		}
		report, got := salvaged(t, found...)
		if !got[keys[1]] || len(report.Damaged) != damaged {
			t.Errorf("%d damaged replicas: %t, %+v", damaged, got[keys[1]], report.Damaged)
		}
		text := report.Text(found, time.Now())
		if whole := strings.Contains(text, "Nothing is missing"); whole != (damaged < nodes) {
			t.Errorf("%d damaged replicas:\n%s", damaged, text)
		}
		if doubted := strings.Contains(text, "SOME KEYS of partition 1 "); doubted != (damaged == nodes) {
			t.Errorf("%d damaged replicas:\n%s", damaged, text)
		}
	}
}

// TestGapInLog compacts a log beyond what the state machine has. The rest of that is taken nevertheless.
func TestGapInLog(t *testing.T) {
	w, keys := written(t)
	g := w.groups[1]
	for range 3 {
		g.propose(&command.Command{Kind: command.KindPut, Key: []byte(w.newKey(g)), Value: []byte("v")})
	}
	g.has[0] = 4
	n := w.stopped(0)
	var b raftlog.Batch
	b.Compact(g.id, firstIndex+3)
	if err := n.Log.Write(&b, true); err != nil {
		t.Fatal(err)
	}
	report, got := salvaged(t, n)
	if len(got) != len(keys)-1 || len(report.Damaged) != 1 {
		t.Errorf("salvaged %v, %+v", got, report.Damaged)
	}
}

// TestCheckFindsDamage damages one record of a node.
func TestCheckFindsDamage(t *testing.T) {
	w, keys := written(t)
	for name, c := range map[string]struct {
		damage         func(n *offline.Node)
		node, replicas int
	}{
		"none":         {func(*offline.Node) {}, 0, 0},
		"lost key":     {func(n *offline.Node) { remove(t, n.Engine, layout.AppendItemKey(nil, 2, []byte(keys[2]))) }, 0, 1},
		"bad metadata": {func(n *offline.Node) { set(t, n.Engine, layout.MetaKey(2, layout.MetaRecord), []byte("?")) }, 1, 0},
		"lost log":     {func(n *offline.Node) { n.Log, n.LogDamage = nil, errors.New("gone") }, 1, 0},
	} {
		n := w.stopped(0)
		applyAll(t, w, n)
		c.damage(n)
		f, err := offline.Check(t.Context(), n)
		if err != nil || len(f.Node) != c.node || len(f.Replicas) != c.replicas {
			t.Errorf("%s: %+v, %v", name, f, err)
		}
	}
}

// applyAll has a node apply its whole log.
func applyAll(t *testing.T, w *world, n *offline.Node) {
	t.Helper()
	if _, got := salvaged(t, n); len(got) != len(w.groups) {
		t.Fatalf("salvaged %v", got)
	}
}

func remove(t *testing.T, e engine.Engine, key []byte) {
	t.Helper()
	b := e.Batch()
	if err := errors.Join(b.Delete(key), b.Commit()); err != nil {
		t.Fatal(err)
	}
}
