package worker_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// A node that joins a standby learns of it from its first snapshot. A stale read may come after any step of the installation, and goes by
// the Meta in its view. So that must show no replica, the old one, or the standby.
func TestSnapshotOfAStandbyIsHiddenBeforeItIsInstalled(t *testing.T) {
	m := followerWithData(t)
	begin := &command.Command{Kind: command.KindRestore, Level: feature.Standbys, Restore: &command.Restore{Step: command.StandbyBegin, ID: 1}}
	md, file := m.snapshotOf(0, "standby", command.Append(nil, begin), 40, 4, leader, follower, other)
	m.deliverTo(0, follower, md, file)
	for len(m.snapshots) > 0 {
		if err := m.turn(); err != nil {
			t.Fatal(err)
		}
		if meta := m.meta(0); meta.Applied > 20 && meta.Mode() != layout.Standby {
			t.Fatalf("at index %d the mode is %d", meta.Applied, meta.Mode())
		}
	}
	m.heartbeat(leader)
	if !m.worker.ClientsWait() || m.worker.Mode() != layout.Standby {
		t.Errorf("clients wait: %t, standby: %t", m.worker.ClientsWait(), m.worker.Mode() == layout.Standby)
	}
}

func TestSnapshotBeginsAndEndsASuspension(t *testing.T) {
	m := followerWithData(t)
	for _, epoch := range []uint64{1, 2} {
		suspend := command.Append(nil, &command.Command{Kind: command.KindSuspend, Level: feature.Suspension, Epoch: epoch})
		md, file := m.snapshotOf(0, "suspension", suspend, 40*epoch, 4, leader, follower, other)
		m.deliverTo(0, follower, md, file)
		m.settle()
		m.heartbeat(leader)
		if (m.worker.Mode() == layout.Suspended) != (epoch == 1) {
			t.Errorf("suspended at epoch %d: %t", epoch, m.worker.Mode() == layout.Suspended)
		}
	}
}

// After a restart the replica may have missed the resume. It must raise no alert while it waits for its snapshot.
func TestReplicaWithoutLeaderSetsNoMode(t *testing.T) {
	n := newInstaller(t)
	suspend := command.Append(nil, &command.Command{Kind: command.KindSuspend, Level: feature.Suspension, Epoch: 1})
	md, file := n.snapshotOf(0, "suspension", suspend, 40, 4, leader, follower, other)
	n.deliverTo(0, follower, md, file)
	n.run()
	n.start()
	n.worker.Tick(n.now)
	v := n.above.View()
	defer v.Close()
	meta, err := layout.ReadMeta(v, 0)
	n.must(err)
	if meta.Mode() != layout.Suspended || n.worker.Mode() != layout.Serving {
		t.Errorf("the replica has the mode %d, and the node %d", meta.Mode(), n.worker.Mode())
	}
}
