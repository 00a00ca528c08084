// Package datasync writes files and directories durably to the disk, and measures its free space.
package datasync

import (
	"os"
	"runtime"
	"time"
)

// Syncer syncs the files of one writer. It must be used from one goroutine. The zero value is ready to use.
//
// While the disk is fast, Sync blocks its processor (the P of the Go scheduler) instead of giving it away. A sync of some
// 200 µs is a long system call to the scheduler: it hands the processor to another thread, and its monitor thread polls
// every 20 µs for as long as there are such calls. Under many small writes that takes a notable part of a node's CPU time. The
// price is that the processor runs nothing else meanwhile, and that a garbage collection may wait for the sync. With a slow disk,
// or only one processor, Sync gives the processor away.
type Syncer struct {
	yielding int // number of coming syncs that give the processor away, since one was slow
}

// After a sync that took longer than slow, the next yieldAfterSlow syncs give the processor away.
const (
	slow           = time.Millisecond
	yieldAfterSlow = 256
)

// Sync makes everything written to f durable.
func (s *Syncer) Sync(f *os.File) error {
	if s.yielding > 0 || runtime.GOMAXPROCS(0) == 1 {
		s.yielding = max(0, s.yielding-1)
		return syncYielding(f)
	}
	start := time.Now()
	err := syncBlocking(f)
	if time.Since(start) > slow {
		s.yielding = yieldAfterSlow
	}
	return err
}

// Sync makes everything written to f durable. For a file that is synced many times a second, use a Syncer.
func Sync(f *os.File) error { return syncYielding(f) }

// SyncMapped makes everything written to f through memory mappings durable.
func SyncMapped(f *os.File) error { return syncMapped(f) }

// StartWrite asks the system to start writing f to the disk. It does not wait, and guarantees nothing.
func StartWrite(f *os.File) { startWrite(f) }
