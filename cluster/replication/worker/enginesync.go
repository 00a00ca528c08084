package worker

import (
	"fmt"

	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// syncEvery is the interval of background syncs of the engine, in ticks. In a node it is about a second.
const syncEvery = 10

// engineSync tracks what the engine may lose in a crash. The raft log repeats lost entries, so it keeps all entries that the
// engine has not synced. DESIGN.md lists the steps that need a sync first.
type engineSync struct {
	dirty     bool // something was committed since the last sync began
	deletions bool // part of a replica's deletion was committed since the last sync
	due       bool // the next background sync should begin
	// running polls the background sync. It is nil if there is none.
	running func() (done bool, err error)
	mark    uint64 // log record that layout.DurableLogRecord names
	// begun and ended number the syncs. They differ while one runs in the background.
	begun, ended uint64
}

// Sync syncs the engine. It is called before an orderly shutdown. An error is final.
func (w *Worker) Sync() error { return w.disk.syncEngine(w.replicas.sorted) }

// StartSync has the next turns sync all that is applied by now, in the background. The returned function reports whether that is done. Call
// it like a method of the worker.
func (w *Worker) StartSync() (synced func() bool) {
	s := &w.disk.sync
	wanted := s.begun + 1
	s.dirty, s.due = true, true
	return func() bool { return s.ended >= wanted }
}

// syncEngine makes everything that was applied durable in the engine.
func (d *durability) syncEngine(groups []*group) error {
	if err := d.markLog(); err != nil {
		return err
	}
	if !d.sync.dirty && d.sync.running == nil {
		return nil
	}
	if err := d.engine.Sync(); err != nil {
		return fmt.Errorf("sync state machines: %w", err)
	}
	d.sync.dirty, d.sync.deletions, d.sync.running = false, false, nil
	d.sync.begun++
	d.sync.ended = d.sync.begun
	for _, g := range groups {
		g.durable = g.part.Meta().Applied
	}
	return nil
}

// syncInBackground starts a sync if it is due, or polls the running one. Only log compaction waits for it.
func (d *durability) syncInBackground(groups []*group) error {
	if d.sync.running != nil {
		return d.pollSync(groups)
	}
	if !d.sync.due {
		return nil
	}
	e, ok := d.engine.(engine.BackgroundSyncer)
	if !ok {
		return d.syncEngine(groups)
	}
	if err := d.markLog(); err != nil {
		return err
	}
	if !d.sync.dirty {
		return nil
	}
	d.sync.dirty, d.sync.running = false, e.StartSync()
	d.sync.begun++
	for _, g := range groups {
		g.syncedTo = g.part.Meta().Applied
	}
	return d.pollSync(groups)
}

// pollSync ends the background sync if it is done. A call of syncEngine in between has replaced it.
func (d *durability) pollSync(groups []*group) error {
	done, err := d.sync.running()
	if err != nil {
		return fmt.Errorf("sync state machines: %w", err)
	}
	if !done {
		return nil
	}
	d.sync.running, d.sync.ended = nil, d.sync.begun
	for _, g := range groups {
		g.durable = max(g.durable, g.syncedTo)
	}
	return nil
}

// markLog begins a sync: it stores the number of the last durable log record in the engine. Open refuses a log that ends before it,
// since votes and acknowledged entries may be missing.
func (d *durability) markLog() error {
	d.sync.due = false
	record := d.log.Durable()
	if record == d.sync.mark {
		return nil
	}
	b := d.engine.Batch()
	defer b.Discard()
	err := layout.SetDurableLogRecord(b, record)
	if err == nil {
		err = b.Commit()
	}
	if err != nil {
		return fmt.Errorf("store the position of the raft log: %w", err)
	}
	d.sync.mark, d.sync.dirty = record, true
	return nil
}
