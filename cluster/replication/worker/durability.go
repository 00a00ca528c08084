package worker

import (
	"fmt"
	"log/slog"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// durability writes the raft log and syncs the engine. Together they always hold everything that this node has acknowledged: an
// entry leaves the log only after the engine has synced its effects.
type durability struct {
	log       *raftlog.Log
	engine    engine.Engine
	logger    *slog.Logger
	sync      engineSync
	retention logRetention

	batch   raftlog.Batch   // the next record of the log; empty outside the functions that fill and write it
	entries []raftlog.Entry // reused memory
}

// tick starts the periodic work that is due.
func (d *durability) tick(ticks int, groups []*group, usage DiskUsage) {
	d.retention.reclaiming = d.retention.reclaiming || ticks%reclaimEvery == 0
	if ticks%compactEvery == 1 {
		d.retention.divide(groups, usage)
	}
	d.sync.due = d.sync.due || ticks%syncEvery == 0
}

// recordBytes is the size at which the next group starts a new log record, so that the buffer stays small enough to be reused.
const recordBytes = 1 << 20

// persist writes the entries and votes of all groups to the log, with one fsync. Those of one group are in one record. A new commit
// index alone is not written. The next entry or vote includes it.
func (d *durability) persist(pass []groupReady) error {
	sync := false
	for i := range pass {
		r := &pass[i]
		if !r.rd.MustSync {
			continue
		}
		if d.batch.Size() >= recordBytes {
			if err := d.writeRecord(false); err != nil {
				return err
			}
		}
		sync = true
		if n := len(r.rd.Entries); n > 0 {
			from := len(d.entries)
			d.entries = replica.ToLog(d.entries, r.rd.Entries)
			d.batch.Append(r.g.id, d.entries[from:])
			r.g.part.Progress().Logged(r.rd.Entries[n-1].GetIndex())
		}
		if r.rd.HasState {
			d.batch.SetHardState(r.g.id, r.rd.State)
		}
	}
	if !sync {
		return nil
	}
	if err := d.writeRecord(sync); err != nil {
		return err
	}
	for i := range pass {
		pass[i].g.rep.Stable(&pass[i].rd)
	}
	return nil
}

// writeRecord writes the batch to the log.
func (d *durability) writeRecord(sync bool) error {
	d.retention.noteWritten(d.batch.Size())
	err := d.log.Write(&d.batch, sync)
	d.batch.Clear()
	d.entries = reuse(d.entries) // releases the values
	if err != nil {
		return fmt.Errorf("write raft log: %w", err)
	}
	return nil
}

// resetLog makes the log of a group continue with entries after a snapshot, which the engine must have synced.
func (d *durability) resetLog(id ring.PartitionID, index, term uint64, state raftlog.HardState, entries []*raftpb.Entry) error {
	d.batch.Reset(id, index, term)
	if len(entries) > 0 {
		d.batch.Append(id, replica.ToLog(nil, entries))
	}
	state.Commit = max(state.Commit, index)
	d.batch.SetHardState(id, state)
	if err := d.writeRecord(true); err != nil {
		return fmt.Errorf("reset raft log of partition %d: %w", id, err)
	}
	return nil
}

// logOutdated reports whether the log lacks the last applied entry: it ends earlier, or has an entry of another term there,
// which an installed snapshot has replaced.
func (d *durability) logOutdated(id ring.PartitionID, m layout.Meta) bool {
	if m.Applied > d.log.LastIndex(id) {
		return true
	}
	term, err := d.log.Term(id, m.Applied)
	return err == nil && term != m.AppliedTerm // replica.New reports an error
}

// followSnapshot resets the log if the state machine has a snapshot that the log does not continue yet.
func (d *durability) followSnapshot(id ring.PartitionID, m layout.Meta) error {
	if !d.logOutdated(id, m) {
		return nil
	}
	state, _ := d.log.HardState(id)
	if m.AppliedTerm > state.Term {
		state.Term, state.Vote = m.AppliedTerm, 0
	}
	return d.resetLog(id, m.Applied, m.AppliedTerm, state, nil)
}
