package worker_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/layout"
)

// adoptIndex gives the node a set with one index over all keys that has been ready. With the ID 0 the set is empty.
func (m *testNode) adoptIndex(version uint64, id fieldindex.ID) {
	m.t.Helper()
	set := fieldindex.Set{Version: version}
	x, err := fieldindex.New(id, fieldindex.Definition{Name: "x", Fields: []fieldindex.Field{{Pointer: "/a", Type: fieldindex.Text}}})
	if err == nil && id != 0 {
		set, _, err = set.Add(x)
	}
	if err != nil {
		m.t.Fatal(err)
	}
	set, _ = set.WithReady(id)
	m.worker.AdoptIndexes(set)
}

func (m *testNode) wantSoundIndexes() {
	m.t.Helper()
	v := m.engine.View()
	defer v.Close()
	checks, err := indexing.NewReader(v).Checks()
	for _, check := range checks {
		err = errors.Join(err, check(v))
	}
	if err != nil {
		m.t.Errorf("the scrub says: %v", err)
	}
}

// Deletions take turns, so a destroyed replica can keep its items and its entries for long before it gets its marker.
func TestIndexesChangeBeforeADeletionBegins(t *testing.T) {
	for name, next := range map[string]fieldindex.ID{"drop": 0, "drop and create": 2} {
		t.Run(name, func(t *testing.T) {
			m := followerWithData(t)
			m.adoptIndex(1, 1)
			if m.runTicks(2); m.fieldEntries() == 0 {
				t.Fatal("the replica has no entries, so the test shows nothing")
			}
			if err := m.worker.DestroyReplica(0, follower); err != nil {
				t.Fatal(err)
			}
			m.adoptIndex(2, next)
			m.wantSoundIndexes()
			if m.runTicks(3); m.fieldEntries() > 0 {
				t.Errorf("%d entries are left", m.fieldEntries())
			}
			m.wantSoundIndexes()
		})
	}
}

// The replica keeps its marker until the disk has room for another snapshot, which the entries may be taking.
func TestDropFreesAReplicaWhoseInstallationWasGivenUp(t *testing.T) {
	m := followerWithData(t)
	m.adoptIndex(1, 1)
	m.runTicks(2)
	m.deliverSnapshot("second", 40, 4)
	if err := m.turn(); err != nil {
		t.Fatal(err)
	}
	clear(m.snapshots)
	if err := m.worker.Sync(); err != nil {
		t.Fatal(err)
	}
	m.powerCut()
	if err := m.tryOpen(2); err != nil {
		t.Fatal(err)
	}
	m.worker.SetDiskUsage(worker.Tight, nil)
	if m.runTicks(2); !m.worker.Damaged(0) || m.fieldEntries() == 0 {
		t.Fatal("the replica is not halted, or has no entries, so the test shows nothing")
	}
	m.adoptIndex(2, 0)
	if m.runTicks(3); m.fieldEntries() > 0 {
		t.Errorf("%d entries are left", m.fieldEntries())
	}
	m.wantSoundIndexes()
}

// The pass over an unreadable item is tried every second. Only one pass runs at a time, so the other one would begin again each time.
func TestUnreadableItemDoesNotStarveADrop(t *testing.T) {
	const keys = 5000 // the reverse records of one partition take more than a tick to read
	m := newTestNode(t)
	m.withKeys(keys)
	set := fieldindex.Set{Version: 1}
	add := func(id fieldindex.ID) {
		d := fieldindex.Definition{Name: fmt.Sprint("x", id), Fields: []fieldindex.Field{{Pointer: "/a", Type: fieldindex.Text}}}
		x, err := fieldindex.New(id, d)
		if err == nil {
			set, _, err = set.Add(x)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	runSeconds := func(n int) {
		for range n {
			m.now += time.Second
			m.ask(put(1, "k", "v")) // an idle node would work five times as fast
			m.runTicks(1)
		}
	}
	add(1)
	add(2)
	m.worker.AdoptIndexes(set)
	runSeconds(30)
	b := m.engine.Batch()
	if err := errors.Join(b.Set(layout.AppendItemKey(nil, 0, []byte("0100")), []byte{0xff}), b.Commit()); err != nil {
		t.Fatal(err)
	}
	add(3)
	set, _ = set.Drop("x2")
	set.Version++
	m.worker.AdoptIndexes(set)
	runSeconds(30)
	v := m.engine.View()
	defer v.Close()
	usage, err := indexing.NewReader(v).Usage(0)
	if err != nil || !m.worker.Damaged(0) || usage[2] > 0 {
		t.Errorf("the partition has the entries %v: %v; damaged: %t", usage, err, m.worker.Damaged(0))
	}
}
