package worker

import (
	"errors"

	"github.com/ringkv/ringkv/storage/layout"
)

var (
	// ErrRestoring is returned while a backup is restored into the cluster. The request had no effect.
	ErrRestoring = errors.New("a backup is being restored")
	// ErrSuspended is returned while the cluster is suspended. The request had no effect.
	ErrSuspended = errors.New("the cluster is suspended")
)

// Refusal returns why a partition in a mode answers no read, or nil. A suspended one has all its keys, but another cluster may have newer
// values by now.
func Refusal(mode layout.Mode) error {
	switch mode {
	case layout.Serving:
		return nil
	case layout.Suspended:
		return ErrSuspended
	default:
		return ErrRestoring
	}
}

// Mode returns the highest mode among the running replicas that lead or follow a leader. Followers lag, so it serves metrics and the
// texts of errors, and must not decide whether a key is refused. Any goroutine may call it.
func (w *Worker) Mode() layout.Mode { return layout.Mode(w.mode.Load()) }

func (w *Worker) updateMode() {
	mode := layout.Serving
	for _, g := range w.replicas.sorted {
		if m := g.part.Progress().Mode(); m > mode && !g.halted() && (g.rep.Leading() || g.rep.MatchedLeader() != 0) {
			mode = m
		}
	}
	w.mode.Store(uint32(mode))
}
