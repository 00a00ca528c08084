// Package machine lets tests replace the network and the disk of a node, and the thresholds of its engine. It is internal, so other
// modules cannot. It also measures the CPU time that the process gets.
package machine

import (
	"io"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/network"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// Parts are what a test replaces. Zero fields are those of the operating system.
type Parts struct {
	Network   network.Network
	LogFS     raftlog.FS                      // holds the raft log
	FreeBytes func(dir string) (int64, error) // measures the disk
	// MergeFreeBytes measures the disk for the merges of the engine.
	MergeFreeBytes func(dir string) (int64, error)
	// Abandon gets what a node leaves open after a fault of its disk, for the end of the process to release.
	Abandon func(io.Closer)
	// FoundingLevel is the feature level at which nodes with --expect begin their cluster, as those of an earlier build would.
	FoundingLevel feature.Level
	// Cores is the number of cores by which admission bounds the work. It may be a fraction.
	Cores float64
	// ChangeLogBytes is the size of the change log.
	ChangeLogBytes int64
	// Thresholds replace those of the engine. OnEngine shows that they take effect: any goroutine may call it, and it must not block.
	Thresholds Thresholds
	OnEngine   func(EngineEvent)
}

// Machine is what a node runs on. The zero value is the real machine.
type Machine struct{ parts Parts }

// Of returns a machine with these parts.
func Of(p Parts) Machine { return Machine{p} }

// PartsOf returns the parts of m. LogFS, Abandon and OnEngine are never nil.
func PartsOf(m Machine) Parts {
	p := m.parts
	if p.LogFS == nil {
		p.LogFS = raftlog.OS()
	}
	if p.Abandon == nil {
		p.Abandon = func(io.Closer) {}
	}
	if p.OnEngine == nil {
		p.OnEngine = func(EngineEvent) {}
	}
	return p
}
