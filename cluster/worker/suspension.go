package worker

import (
	"errors"
	"slices"
)

// ErrSuspended is returned while the cluster is suspended. The request had no effect.
var ErrSuspended = errors.New("the cluster is suspended")

// Suspended reports whether a replica of this node is suspended. Any goroutine may call it.
func (w *Worker) Suspended() bool { return w.suspended.Load() }

// updateSuspended leaves out halted replicas: they would not apply the end of a suspension.
func (w *Worker) updateSuspended() {
	w.suspended.Store(slices.ContainsFunc(w.replicas.sorted, func(g *group) bool { return g.part.Suspended() && !g.halted() }))
}
