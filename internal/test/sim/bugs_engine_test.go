package sim_test

import (
	"errors"

	"github.com/ringkv/ringkv/storage/engine"
)

// syncsTooEarly reports a sync as complete when it has only started.
func syncsTooEarly(e engine.Engine) engine.Engine { return earlySyncEngine{e, e.(starter)} }

type starter interface {
	StartSync() func() (bool, error)
}

type earlySyncEngine struct {
	engine.Engine
	starter starter
}

// StartSync is not as writeback.Engine says.
func (h earlySyncEngine) StartSync() func() (bool, error) {
	ask := h.starter.StartSync()
	return func() (bool, error) {
		_, err := ask()
		return err == nil, err
	}
}

// commitsTooLate commits the batch of a flush only with the next operation, after the memtable was dropped.
func commitsTooLate(e engine.Engine) engine.Engine { return &lateCommitEngine{Engine: e} }

type lateCommitEngine struct {
	engine.Engine
	due engine.Batch
}

func (t *lateCommitEngine) catchUp() error {
	b := t.due
	t.due = nil
	if b == nil {
		return nil
	}
	return b.Commit()
}

// Batch is not as engine.Engine says.
func (t *lateCommitEngine) Batch() engine.Batch {
	if err := t.catchUp(); err != nil {
		return t.Engine.Batch() // it fails as well
	}
	return &lateCommitBatch{t.Engine.Batch(), t}
}

// Sync is as engine.Engine says.
func (t *lateCommitEngine) Sync() error { return errors.Join(t.catchUp(), t.Engine.Sync()) }

// Close is as engine.Engine says.
func (t *lateCommitEngine) Close() error { return errors.Join(t.catchUp(), t.Engine.Close()) }

type lateCommitBatch struct {
	engine.Batch
	engine *lateCommitEngine
}

// Commit is not as engine.Batch says.
func (b *lateCommitBatch) Commit() error {
	b.engine.due = b.Batch
	return nil
}

// Discard is as engine.Batch says.
func (b *lateCommitBatch) Discard() {
	if b.engine.due != b.Batch {
		b.Batch.Discard()
	}
}
