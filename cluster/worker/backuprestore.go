package worker

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/ringkv/ringkv/storage/command"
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

// backupRestore follows the restore of a backup into the cluster.
type backupRestore struct{ partial atomic.Bool }

// update also waits for installations: a snapshot may bring a part of a backup.
func (b *backupRestore) update(groups []*group) {
	b.partial.Store(slices.ContainsFunc(groups, func(g *group) bool {
		return g.part.Restoring() || (g.install != nil || g.halted()) && b.partial.Load()
	}))
}

// noteSteps is called when steps of a restore are visible in some of the groups. The changes before its end are not kept for
// watchers, so their cursors become too old.
func (b *backupRestore) noteSteps(groups, changed []*group) {
	b.update(groups)
	for _, g := range changed {
		if !g.part.Restoring() {
			g.pauseChangeLog()
			g.startChangeLog()
		}
	}
}
