// Package diskspace measures the free space under a node's data directory.
//
// A node stops if a write fails, and deletions free space only after compactions, which need space. So each node keeps a reserve, and
// restricts itself step by step once the free space falls below it (worker.DiskUsage). A step ends when an eighth of the reserve is
// free beyond its bound, so that writes that are admitted again do not fill the disk at once.
package diskspace

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/storage/disk"
)

// ErrFull is returned for writes that need space while the disk has too little. Nothing was written.
var ErrFull = errors.New("out of disk space")

// Monitor keeps the last measurement.
type Monitor struct {
	dir     string
	reserve int64 // bytes that should stay free
	measure func(dir string) (int64, error)
	free    atomic.Int64
	usage   atomic.Uint32 // a worker.DiskUsage
}

// New measures the disk of dir. measure returns its free bytes; nil: disk.FreeBytes.
func New(dir string, reserve int64, measure func(dir string) (int64, error)) (*Monitor, error) {
	if measure == nil {
		measure = disk.FreeBytes
	}
	m := &Monitor{dir: dir, reserve: reserve, measure: measure}
	return m, m.Measure()
}

// Measure updates FreeBytes and Usage.
func (m *Monitor) Measure() error {
	free, err := m.measure(m.dir)
	if err != nil {
		return err
	}
	m.free.Store(free)
	m.usage.Store(uint32(m.classify(free)))
	return nil
}

// FreeBytes is the last measurement.
func (m *Monitor) FreeBytes() int64 { return m.free.Load() }

// Reserve is how many bytes should stay free.
func (m *Monitor) Reserve() int64 { return m.reserve }

// Room returns the free bytes above the reserve. It is negative once the reserve is in use.
func (m *Monitor) Room() int64 { return m.FreeBytes() - m.reserve }

// Usage is how full the disk was at the last measurement.
func (m *Monitor) Usage() worker.DiskUsage { return worker.DiskUsage(m.usage.Load()) }

// bound is the number of free bytes below which usage is at least u. Writes under way may take the space between two bounds.
func (m *Monitor) bound(u worker.DiskUsage) int64 {
	switch u {
	case worker.Low:
		return m.reserve
	case worker.Tight:
		return m.reserve / 2
	case worker.Full:
		return m.reserve / 4
	}
	return 0
}

func (m *Monitor) classify(free int64) worker.DiskUsage {
	before := m.Usage()
	for u := worker.Full; u > worker.Normal; u-- {
		bound := m.bound(u)
		if u <= before {
			bound += m.reserve / 8
		}
		if free < bound {
			return u
		}
	}
	return worker.Normal
}

// engineBytes is the most that the engine writes when it opens: the two logs that a killed node of the first release can leave.
const engineBytes = 128 << 20

// EngineFits reports whether the engine has enough space to open or close.
func (m *Monitor) EngineFits() bool {
	return m.Usage() != worker.Full && m.free.Load() >= engineBytes
}

// CheckStart returns an error if the engine has too little space to open.
func (m *Monitor) CheckStart() error {
	if m.EngineFits() {
		return nil
	}
	return fmt.Errorf("%w: the disk of %s has %d MiB free, a node needs %d MiB to start: free some space there, then start it again; nothing is lost",
		ErrFull, m.dir, m.free.Load()>>20, max(m.bound(worker.Full), engineBytes)>>20)
}

// Explain adds the remedy to an error that comes from a full disk.
func Explain(err error, dir string) error {
	if !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return err
	}
	return fmt.Errorf("%w: free some space under %s, then start the node again; nothing that was acknowledged is lost: %w", ErrFull, dir, err)
}
