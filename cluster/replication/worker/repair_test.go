package worker_test

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
)

// followerWithDamage returns node 2 with a replica of partition 0. Its log ends at 30, with all entries applied. Its state has
// lost a key and gained a cell.
func followerWithDamage(t *testing.T) *testNode {
	t.Helper()
	m := followerWithData(t)
	m.worker.Deliver(0, appendFrom(4, 20, 3, 10, 30))
	m.settle()
	if err := m.worker.Sync(); err != nil {
		t.Fatal(err)
	}
	v := m.engine.View()
	var key []byte
	err := v.Scan([]byte{0, 0}, []byte{0, 1}, false, func(k, value []byte) (bool, error) {
		if string(k[3:]) == "k" {
			key = append([]byte(nil), k...)
		}
		return true, nil
	})
	v.Close()
	b := m.engine.Batch()
	if err := errors.Join(err, b.Delete(key), b.Set(append(key, 'x'), []byte("rot")), b.Commit(), m.engine.Sync()); err != nil {
		t.Fatal(err)
	}
	if m.verify() == nil {
		t.Fatal("not damaged")
	}
	return m
}

func (m *testNode) verify() error {
	v := m.engine.View()
	defer v.Close()
	return storage.Verify(v, 0)
}

// restore restores partition 0 from a snapshot at an index of term 4.
func (m *testNode) restore(index uint64) error {
	m.t.Helper()
	md, s := m.snapshot("good", index, 4, leader, follower, other)
	return m.worker.Restore(0, s, layout.Meta{Applied: index, AppliedTerm: 4, Conf: replica.EncodeConf(md.GetConfState())})
}

// A member other than the leader may give a snapshot from before a change of members.
func TestRestoreKeepsTheNewerConfiguration(t *testing.T) {
	m := followerWithDamage(t)
	md, s := m.snapshot("old", 25, 4, follower)
	err := m.worker.Restore(0, s, layout.Meta{Applied: 25, AppliedTerm: 4, Conf: replica.EncodeConf(md.GetConfState())})
	if !errors.Is(err, worker.ErrCannotRestore) {
		t.Errorf("restored to a configuration in which the replica is the only voter: %v", err)
	}
}

// A snapshot from anywhere in the log replaces the damaged state, and later entries are applied again. The log does not change,
// since it has what this replica has acknowledged.
func TestRestore(t *testing.T) {
	for _, index := range []uint64{22, 25, 30} {
		m := followerWithDamage(t)
		if err := m.restore(index); err != nil {
			t.Fatal(err)
		}
		m.settle()
		want := "entry"
		if index == 30 {
			want = "good" // no entry follows the snapshot
		}
		if err := m.verify(); err != nil || m.get(0, "k") != want {
			t.Errorf("index %d: %q, %v", index, m.get(0, "k"), err)
		}
		if got := m.log.LastIndex(0); got != 30 {
			t.Errorf("index %d: the log ends at %d", index, got)
		}
		m.worker.Deliver(0, appendFrom(4, 30, 4, 1, 31))
		m.settle()
		if got := m.log.LastIndex(0); got != 31 {
			t.Errorf("index %d: accepts no more entries: the log ends at %d", index, got)
		}
	}
}

// A snapshot that is ahead of the log resets the log.
func TestRestoreAheadOfLog(t *testing.T) {
	m := followerWithDamage(t)
	if err := m.restore(40); err != nil {
		t.Fatal(err)
	}
	m.settle()
	m.worker.Deliver(0, appendFrom(4, 40, 4, 1, 41))
	m.settle()
	if err := m.verify(); err != nil || m.get(0, "k") != "entry" || m.log.LastIndex(0) != 41 {
		t.Errorf("%q, log ends at %d, %v", m.get(0, "k"), m.log.LastIndex(0), err)
	}
}

// After a crash at any step no entry of the log is lost, and the next start finishes or forgets the restore.
func TestRestoreSurvivesCrashAtEveryStep(t *testing.T) {
	for name, fault := range map[string]memdb.Fault{"lost": memdb.FaultLost, "kept": memdb.FaultKept} {
		t.Run(name, func(t *testing.T) {
			for crash := range 12 {
				m := followerWithDamage(t)
				m.failAfter, m.fault = crash, fault
				if err := m.restore(25); err != nil {
					t.Fatal(err)
				}
				broke := m.turnUntilBroken()
				m.powerCut()
				if err := m.tryOpen(2); err != nil {
					t.Fatalf("crash after %d operations: %v", crash, err)
				}
				if got := m.log.LastIndex(0); got != 30 {
					t.Fatalf("crash after %d operations: the log ends at %d", crash, got)
				}
				m.settle()
				if m.verify() != nil { // the restore had not started
					if err := m.restore(25); err != nil {
						t.Fatal(err)
					}
				}
				m.worker.Deliver(0, appendFrom(4, 30, 4, 1, 31))
				m.settle()
				if err := m.verify(); err != nil || m.get(0, "k") != "entry" {
					t.Fatalf("crash after %d operations: %q, %v", crash, m.get(0, "k"), err)
				}
				if !broke {
					return
				}
			}
			t.Fatal("the restore never finished")
		})
	}
}

func TestRestoreIsRefused(t *testing.T) {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	if err := m.restore(20); !errors.Is(err, worker.ErrCannotRestore) {
		t.Errorf("of a leader: %v", err)
	}
	if m.snapshots["good"] != nil {
		t.Error("its snapshot file remains")
	}
	m = followerWithDamage(t)
	if err := m.restore(19); !errors.Is(err, worker.ErrCannotRestore) {
		t.Errorf("from before the log: %v", err)
	}
}

func TestRestoreWithoutALeaderNeedsAnEntryOfTheLog(t *testing.T) {
	m := followerWithDamage(t)
	m.worker.NodeDisconnected(leader.Node())
	m.settle()
	if err := m.restore(40); !errors.Is(err, worker.ErrCannotRestore) {
		t.Errorf("from beyond the log: %v", err)
	}
	if err := m.restore(25); err != nil {
		t.Errorf("from within the log: %v", err)
	}
}
