package worker

import (
	"time"

	"github.com/ringkv/ringkv/storage/engine"
)

// congestionPoll is how soon background work that has paused asks the engine again. A flush takes some tens of milliseconds, so waiting for
// the next tick would halve the speed of an installation.
const congestionPoll = 10 * time.Millisecond

// background keeps work that no client awaits from making the worker wait for the engine. DESIGN.md has the rule.
type background struct {
	engine engine.BackgroundWriter // nil if no commit ever waits

	// Both are as of the last call of look. Work pauses only if the engine is congested.
	congested, paused bool
}

// look asks the engine whether it has room.
func (b *background) look() {
	b.congested = b.engine != nil && b.engine.Congested()
	b.paused = b.congested && !b.engine.OwesBackground()
}

// step calls steps, unless background work must pause.
func (b *background) step(steps func() error) error {
	if b.look(); b.paused {
		return nil
	}
	return b.write(true, steps)
}

// write calls commit, and counts what that writes as background work. See engine.BackgroundWriter for usesShare.
func (b *background) write(usesShare bool, commit func() error) error {
	if b.engine == nil {
		return commit()
	}
	return b.engine.InBackground(usesShare, commit)
}

// hasBackgroundSteps reports whether stepBackground has something to do in this tick.
func (w *Worker) hasBackgroundSteps() bool {
	return w.diskUsage < Full && (len(w.replicas.deletions) > 0 || w.Installing() > 0 || w.indexer.steps > 0 || w.fields.busy())
}

// stepBackground takes one step of each long job that writes to the engine. They pause together, so none starves another. It returns the
// group whose installation has taken its last step, or nil.
func (w *Worker) stepBackground() (installed *group, err error) {
	err = w.background.step(func() error {
		if err := w.replicas.stepDeletions(); err != nil {
			return err
		}
		if err := w.indexer.step(); err != nil {
			return err
		}
		if err := w.fields.step(); err != nil {
			return err
		}
		g, done, err := w.replicas.stepInstalls()
		if done {
			installed = g
		}
		return err
	})
	return installed, err
}
