package worker_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
)

// A node that joins a standby learns of it from its first snapshot. A stale read may come as soon as the last step of the installation
// is visible, so the node must know before that step, and not at its next tick.
func TestSnapshotOfAStandbyIsHiddenBeforeItIsInstalled(t *testing.T) {
	m := followerWithData(t)
	begin := &command.Command{Kind: command.KindRestore, Level: feature.Standbys, Restore: &command.Restore{Step: command.StandbyBegin, ID: 1}}
	md, file := m.snapshotOf(0, "standby", command.Append(nil, begin), 40, 4, leader, follower, other)
	m.deliverTo(0, follower, md, file)
	hidden := false
	for len(m.snapshots) > 0 {
		hidden = m.worker.ClientsWait()
		if err := m.turn(); err != nil {
			t.Fatal(err)
		}
	}
	if !hidden || !m.worker.ClientsWait() || !m.worker.Standby() {
		t.Errorf("clients wait before the last step: %t, and after it: %t; standby: %t", hidden, m.worker.ClientsWait(), m.worker.Standby())
	}
}

func TestSnapshotBeginsAndEndsASuspensionAtOnce(t *testing.T) {
	m := followerWithData(t)
	for _, epoch := range []uint64{1, 2} {
		suspend := command.Append(nil, &command.Command{Kind: command.KindSuspend, Level: feature.Suspension, Epoch: epoch})
		md, file := m.snapshotOf(0, "suspension", suspend, 40*epoch, 4, leader, follower, other)
		m.deliverTo(0, follower, md, file)
		m.settle()
		if m.worker.Suspended() != (epoch == 1) {
			t.Errorf("suspended at epoch %d: %t", epoch, m.worker.Suspended())
		}
	}
}

// The node serves while it installs the snapshot again, and has no other state that tells of the standby.
func TestStandbyIsKnownWhileAnInterruptedInstallationGoesOn(t *testing.T) {
	n := newInstaller(t)
	begin := &command.Command{Kind: command.KindRestore, Level: feature.Standbys, Restore: &command.Restore{Step: command.StandbyBegin, ID: 1}}
	md, file := n.snapshotOf(0, "standby", command.Append(nil, begin), 40, 4, leader, follower, other)
	n.deliverTo(0, follower, md, file)
	n.must(n.turn())
	for n.start(); n.worker.Installing() > 0; n.must(n.turn()) {
		if !n.worker.ClientsWait() || !n.worker.Standby() {
			t.Fatalf("clients wait: %t, standby: %t", n.worker.ClientsWait(), n.worker.Standby())
		}
	}
}
