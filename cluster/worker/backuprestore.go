package worker

import (
	"slices"

	"github.com/ringkv/ringkv/storage/command"
)

// startsWork reports whether a command of a client begins something. Transactions that have voted may end.
func startsWork(k command.Kind) bool {
	return k == command.KindPut || k == command.KindDelete || k == command.KindAcquireLease ||
		k == command.KindPrepare || k == command.KindSingle
}

// backupRestore follows the restore of a backup into the cluster.
type backupRestore struct {
	replaced []*group // whose keys the steps in the open batch have replaced
}

// loadedKeys returns how many keys a group has while a backup is restored into it, and false at other times.
func loadedKeys(g *group) (keys uint64, restoring bool) {
	if !g.part.Restoring() {
		return 0, false
	}
	return g.part.Meta().Keys, true
}

// noteStep is called when a step of a restore is applied, and not visible yet. The arguments are what loadedKeys said before the step. A
// restore that is refused, or undone without a key, leaves watchers alone. A standby ends their watches at its begin, because it may
// last for years.
func (b *backupRestore) noteStep(g *group, keysBefore uint64, wasRestoring bool) {
	m := g.part.Meta()
	finished := !m.Restore.Loading && !m.Restore.GivenUp
	undone := m.Keys < keysBefore && (m.Restore.GivenUp || !m.Restore.Standby) // the loads of a standby delete keys too
	if wasRestoring && (finished || undone) || !wasRestoring && g.part.Standby() {
		b.replaced = append(b.replaced, g)
	}
}

// noteSteps is called when steps of a restore are visible in some of the groups. The changes before its end are not kept for
// watchers, so their cursors become too old.
func (b *backupRestore) noteSteps(changed []*group) {
	for _, g := range b.replaced {
		if slices.Contains(changed, g) { // otherwise its state machine has failed
			g.pauseChangeLog()
			g.startChangeLog()
		}
	}
	b.replaced = nil
}
