package worker

import (
	"cmp"
	"errors"
	"time"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
)

// The build of the key index takes one step in a turn, of about 200 keys or 128 KiB of values. These are the most steps in a tick: 20,000
// keys or 13 MB a second beside requests, and eight times that without.
const (
	indexStepsBusy = 10
	indexStepsIdle = 80
)

// indexer builds the node's key index whenever the engine has no complete one. The engine has all of its progress.
type indexer struct {
	*workerTime
	disk  *durability
	level func() feature.Level // that the raft log has, durably

	building bool
	began    time.Duration // when building was set
	steps    int           // left in this tick
	blocked  bool          // the last step met damage
}

// tick allows the next steps if the index is incomplete. It takes space, so the build waits while the disk is nearly full.
func (x *indexer) tick(idle bool, usage DiskUsage) {
	if x.steps = 0; !x.building && x.complete() {
		return
	}
	if !x.building {
		x.building, x.began = true, x.now
		x.disk.logger.Info("building the key index; until it is complete, listings of keys or of consumer groups take longer")
	}
	switch {
	case usage > Normal:
	case idle:
		x.steps = indexStepsIdle
	default:
		x.steps = indexStepsBusy
	}
}

func (x *indexer) complete() bool {
	v := x.disk.engine.View()
	defer v.Close()
	return storage.IndexBuilt(v, x.level())
}

// step takes a step of the build if one is allowed. After damage it tries again in the next tick: the scrubber has it repaired.
func (x *indexer) step() error {
	if x.steps == 0 {
		return nil
	}
	x.steps--
	x.disk.sync.dirty = true
	complete, err := storage.BuildIndex(x.disk.engine, x.level())
	if errors.Is(err, engine.ErrCorrupt) {
		if !x.blocked {
			x.disk.logger.Warn("the build of the key index waits for the repair of damaged data", "err", err)
		}
		x.steps, x.blocked = 0, true
		return nil
	}
	if x.blocked = false; complete {
		x.steps, x.building = 0, false
		x.disk.logger.Info("the key index is complete", "took", (x.now - x.began).Round(time.Millisecond))
	}
	return err
}

// RebuildIndex discards the key index, durably. The next ticks build it again. The next Turn returns its error.
func (w *Worker) RebuildIndex() {
	w.err = cmp.Or(w.err, w.replicas.discardIndex())
}

// discardIndex makes the key index incomplete and syncs the engine.
func (s *replicaSet) discardIndex() error {
	if err := storage.DiscardIndex(s.cfg.Engine); err != nil {
		return err
	}
	s.disk.sync.dirty = true
	return s.syncEngine()
}
