package worker

import (
	"errors"
	"slices"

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
func (w *Worker) ClientsWait() bool { return w.restoring.Load() }

// updateRestoring also waits for installations: a snapshot may bring a part of a backup.
func (w *Worker) updateRestoring() {
	w.restoring.Store(slices.ContainsFunc(w.sorted, func(g *group) bool {
		return g.part.Restoring() || (g.install != nil || g.halted()) && w.restoring.Load()
	}))
}

// noteRestored is called when steps of a restore are visible. The changes before its end are not kept for watchers, so their cursors
// become too old.
func (w *Worker) noteRestored(groups []*group) {
	w.updateRestoring()
	for _, g := range groups {
		if !g.part.Restoring() {
			g.pauseChangeLog()
			g.startChangeLog()
		}
	}
}
