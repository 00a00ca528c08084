package worker

import "github.com/ringkv/ringkv/storage/command"

// startsWork reports whether a command of a client begins something. Transactions that have voted may end.
func startsWork(k command.Kind) bool {
	return k == command.KindPut || k == command.KindDelete || k == command.KindAcquireLease ||
		k == command.KindPrepare || k == command.KindSingle
}

// noteRestoreStep is called when a step of a restore is applied, and not visible yet. The arguments are from before the step. A
// restore that is refused, or undone without a key, leaves watchers alone. A standby ends their watches at its begin, because it may
// last for years.
func (a *applier) noteRestoreStep(g *group, keysBefore uint64, wasRestoring bool) {
	m := g.part.Meta()
	finished := !m.Restore.Loading && !m.Restore.GivenUp
	undone := m.Keys < keysBefore && (m.Restore.GivenUp || !m.Restore.Standby) // the loads of a standby delete keys too
	if wasRestoring && (finished || undone) || !wasRestoring && g.part.Standby() {
		a.applied.replaced = append(a.applied.replaced, g)
	}
}
