package worker

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// ErrRestoring is returned while a backup is restored into the cluster. The request had no effect.
var ErrRestoring = errors.New("a backup is being restored")

// startsWork reports whether a command of a client begins something. Transactions that have voted may end.
func startsWork(k command.Kind) bool {
	return k == command.KindPut || k == command.KindDelete || k == command.KindAcquireLease ||
		k == command.KindPrepare || k == command.KindSingle
}

// ClientsWait reports whether a replica of this node may have a part of a backup only. Any goroutine may call it. A reader must do so
// after it has opened its view.
func (w *Worker) ClientsWait() bool { return w.backup.partial.Load() }

// Standby reports whether clients wait because a replica of this node belongs to a standby. Any goroutine may call it.
func (w *Worker) Standby() bool { return w.backup.standby.Load() }

// backupRestore follows the restore of a backup into the cluster.
type backupRestore struct {
	partial  atomic.Bool
	standby  atomic.Bool // the restore is a standby
	replaced []*group    // whose keys the steps in the open batch have replaced
}

// update also waits for installations: a snapshot may bring a part of a backup.
func (b *backupRestore) update(groups []*group) {
	b.partial.Store(slices.ContainsFunc(groups, func(g *group) bool {
		return g.part.Restoring() || installedRestore(g).Loading || (g.install != nil || g.halted()) && b.partial.Load()
	}))
	b.standby.Store(slices.ContainsFunc(groups, func(g *group) bool {
		r := installedRestore(g)
		return g.part.Standby() || r.Loading && r.Standby || (g.install != nil || g.halted()) && b.standby.Load()
	}))
}

// installedRestore returns the restore in the snapshot that a group has begun to install; the zero Restore if there is none.
func installedRestore(g *group) layout.Restore {
	if in := cmp.Or(g.install, g.restore); in != nil {
		return in.meta.Restore
	}
	return layout.Restore{}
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
	if m.Restore.Loading {
		b.partial.Store(true) // before readers can see a part of the backup
	}
	finished := !m.Restore.Loading && !m.Restore.GivenUp
	undone := m.Keys < keysBefore && (m.Restore.GivenUp || !m.Restore.Standby) // the loads of a standby delete keys too
	if wasRestoring && (finished || undone) || !wasRestoring && g.part.Standby() {
		b.replaced = append(b.replaced, g)
	}
}

// noteSteps is called when steps of a restore are visible in some of the groups. The changes before its end are not kept for
// watchers, so their cursors become too old.
func (b *backupRestore) noteSteps(groups, changed []*group) {
	b.update(groups)
	for _, g := range b.replaced {
		if slices.Contains(changed, g) { // otherwise its state machine has failed
			g.pauseChangeLog()
			g.startChangeLog()
		}
	}
	b.replaced = nil
}
