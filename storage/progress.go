package storage

import (
	"sync/atomic"

	"github.com/ringkv/ringkv/storage/layout"
)

// Progress tells any goroutine which log entries the engine shows of a partition.
//
// A reader that needs the state at an index checks Reached(index) and then the LockFilter, opens a view, and checks Reached(index)
// again. If both are true, the view belongs to the state machine with this LockFilter: it was not replaced by a snapshot in
// between.
type Progress struct {
	applied atomic.Uint64 // 0 once the state machine is replaced or deleted
	logged  atomic.Uint64 // index of the last entry in the raft log
	// mode is a layout.Mode. It changes after the engine shows the entry that changes it, except that a restore raises it earlier. So
	// a reader that finds Serving before and after it opens a view has no part of a backup in that view.
	mode atomic.Uint32
}

// Mode returns the mode of the partition.
func (s *Progress) Mode() layout.Mode { return layout.Mode(s.mode.Load()) }

// Reached reports whether the engine shows the entries up to index, which is not 0.
func (s *Progress) Reached(index uint64) bool { return s.applied.Load() >= index }

// Behind reports whether the raft log has entries that the engine does not show yet. They may be committed already.
func (s *Progress) Behind() bool { return s.logged.Load() > s.applied.Load() }

// Logged notes the index of the last entry in the raft log.
func (s *Progress) Logged(index uint64) { s.logged.Store(index) }

// Progress returns the progress of the partition.
func (p *Partition) Progress() *Progress { return &p.progress }

// Close must be called before the partition's data is replaced or deleted.
func (p *Partition) Close() { p.progress.applied.Store(0) }
