package worker_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// withKeys starts the only node of a cluster, and puts keys of which a step of the build takes about 30.
func (m *testNode) withKeys(keys int) {
	m.t.Helper()
	m.openDisks()
	s, err := meta.Bootstrap("c", 2, 3, meta.Node{UUID: "u", Name: "a", Weight: 1})
	if err := errors.Join(err, worker.Bootstrap(m.log, m.engine, s, 1, feature.Oldest)); err != nil {
		m.t.Fatal(err)
	}
	m.open()
	m.settle()
	for i := range keys {
		m.ask(put(ring.PartitionID(i%2), fmt.Sprintf("%04d%s", i, strings.Repeat("x", 1000)), "v"))
	}
	m.settle()
}

// indexedKeys returns the number of keys that the index finds, -1 if it is incomplete.
func (m *testNode) indexedKeys() int {
	m.t.Helper()
	v := m.engine.View()
	defer v.Close()
	items, _, err := storage.ScanIndex(v, storage.IndexScanOptions{Partitions: func(ring.PartitionID) bool { return true }})
	if _, wrong := storage.VerifyIndex(v, nil); wrong != nil {
		m.t.Fatal(wrong)
	}
	if err != nil {
		return -1
	}
	return len(items)
}

func (m *testNode) wantIndexed(ticks, keys int) {
	m.t.Helper()
	for range ticks {
		m.worker.Tick(m.now)
		m.settle()
	}
	if got := m.indexedKeys(); got != keys {
		m.t.Fatalf("the index has %d keys after %d ticks, want %d", got, ticks, keys)
	}
}

func TestNewClusterHasItsIndexAtOnce(t *testing.T) {
	m := newTestNode(t)
	m.withKeys(3)
	m.wantIndexed(0, 3)
}

// restartWithoutIndex restarts the node on the data that a build below feature level 7 would have stored.
func (m *testNode) restartWithoutIndex() {
	m.t.Helper()
	if err := m.worker.Sync(); err != nil {
		m.t.Fatal(err)
	}
	index, b := layout.PartitionRange(layout.IndexPartition), m.engine.Batch()
	err := b.Scan(index.Start, index.End, true, func(key, _ []byte) (bool, error) { return true, b.Delete(key) })
	if err := errors.Join(err, b.Commit(), m.engine.Sync()); err != nil {
		m.t.Fatal(err)
	}
	m.powerCut()
	m.open()
	m.settle()
}

func TestIndexOfOldDataIsBuiltWhileTheNodeServes(t *testing.T) {
	const keys = 700
	m := newTestNode(t)
	m.withKeys(keys)
	m.restartWithoutIndex()
	m.worker.SetDiskUsage(worker.Low, nil)
	m.wantIndexed(5, -1)
	m.worker.SetDiskUsage(worker.Normal, nil)
	a := m.ask(put(0, "0", "before the position"))
	m.wantIndexed(1, -1) // beside requests a tick allows only some steps
	a.want(t, nil)
	m.powerCut()
	m.open()
	m.wantIndexed(4, keys+1)
}

func TestGroupsAreIndexedOnceTheLevelRises(t *testing.T) {
	m := newTestNode(t)
	m.withKeys(3)
	withGroups := func() bool {
		m.wantIndexed(2, 3)
		v := m.engine.View()
		defer v.Close()
		return storage.IndexBuilt(v, feature.ProtectedKeys)
	}
	if withGroups() {
		t.Fatal("the index has a format that the previous release does not know")
	}
	if err := m.worker.Raise(feature.ProtectedKeys); err != nil || !withGroups() {
		t.Fatalf("the groups are not indexed: %v", err)
	}
}

// recordedLosses implements worker.Losses, and fails no reads.
type recordedLosses struct {
	lost     []engine.KeyRange
	onForget func(engine.KeyRange)
}

func (l *recordedLosses) Lost() []engine.KeyRange { return l.lost }
func (l *recordedLosses) Salvage() error          { return nil }

func (l *recordedLosses) RecordLost(r engine.KeyRange) error {
	l.lost = append(l.lost, r)
	return nil
}

func (l *recordedLosses) ForgetLost(r engine.KeyRange) error {
	l.onForget(r)
	l.lost = slices.DeleteFunc(l.lost, r.Overlaps)
	return nil
}

func TestIndexIsDiscardedDurablyBeforeItsLossIsForgotten(t *testing.T) {
	m, losses := newTestNode(t), &recordedLosses{}
	m.losses = losses
	m.withKeys(10)
	losses.onForget = func(engine.KeyRange) {
		if m.indexedKeys() >= 0 {
			t.Error("a loss is forgotten while the index counts as complete")
		}
	}
	losses.lost = []engine.KeyRange{layout.IndexEntries()}
	m.worker.MarkLosses()
	if len(losses.lost) > 0 || m.worker.Damaged(0) || m.worker.Damaged(1) || m.worker.Damaged(ring.MetaPartition) {
		t.Fatalf("the losses are %v, or a replica counts as damaged", losses.lost)
	}
	m.rng = rand.New(worstCase{})
	m.powerCut()
	m.open()
	m.wantIndexed(0, -1)
	m.wantIndexed(2, 10)
}

// The replacement of a replica cannot find the entries of its lost items.
func TestIndexIsRebuiltAfterItemsWereLost(t *testing.T) {
	m, losses := newTestNode(t), &recordedLosses{onForget: func(engine.KeyRange) {}}
	m.losses = losses
	m.openDisks()
	if err := m.tryOpen(2); err != nil {
		t.Fatal(err)
	}
	m.install("first", 20, 3)
	m.wantIndexed(1, 1)
	item, b := layout.AppendItemKey(nil, 0, []byte("k")), m.engine.Batch()
	if err := errors.Join(b.Delete(item), b.Commit(), losses.RecordLost(engine.KeyRange{Start: item, End: append(item, 0)})); err != nil {
		t.Fatal(err)
	}
	if err := m.worker.DestroyReplica(0, m.replicaID(0)); err != nil {
		t.Fatal(err)
	}
	m.wantIndexed(2, 0)
}

func (m *testNode) replicaID(p ring.PartitionID) replica.ID {
	state, _ := m.log.HardState(p)
	return replica.ID(state.Replica)
}
