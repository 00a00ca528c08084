package sim

import (
	"errors"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// powerLoss is the panic value that ends a worker's turn when the node loses power.
type powerLoss struct{}

// errPowerLoss is returned by a turn that ended by powerLoss.
var errPowerLoss = errors.New("power loss")

// probeCommand reports a Point. Only transaction commands have points.
func (n *node) probeCommand(a Actor, r *request, s Step, after bool) {
	if n.w.onProbe == nil || r.kind != txnCommand {
		return
	}
	p, ok := pointOf(r)
	if !ok {
		return
	}
	p.Actor, p.Step, p.After = a, s, after
	n.w.probe(n, p)
}

func pointOf(r *request) (Point, bool) {
	h, err := command.Inspect(r.data, nil)
	return Point{Actor: Leader, Kind: h.Kind, Group: r.group}, err == nil && h.Attempt > 0
}

// proposed records a command that the next sync of the log will make durable.
func (n *node) proposed(r *request) {
	if n.w.onProbe == nil || r.kind != txnCommand {
		return
	}
	if p, ok := pointOf(r); ok {
		n.unsynced = append(n.unsynced, p)
	}
}

// probeSync reports the points before or after a sync of the log.
func (n *node) probeSync(after bool) {
	points := n.unsynced
	if after {
		n.unsynced = nil
	}
	for _, p := range points {
		p.Step, p.After = StepSync, after
		n.w.probe(n, p)
	}
}

// applied reports which command the engine's last commit has applied. The worker returns the result right after the commit.
func (n *node) applied(r *request) {
	if n.w.onApplied == nil || r.kind != txnCommand {
		return
	}
	if p, ok := pointOf(r); ok {
		p.Step = StepApply
		n.w.onApplied(n, p)
	}
}

// probedFS reports every sync of a raft log.
type probedFS struct {
	raftlog.FS
	n *node
}

// Create implements raftlog.FS.
func (fs probedFS) Create(path string) (raftlog.File, error) { return fs.file(fs.FS.Create(path)) }

// Open implements raftlog.FS.
func (fs probedFS) Open(path string) (raftlog.File, error) { return fs.file(fs.FS.Open(path)) }

func (fs probedFS) file(f raftlog.File, err error) (raftlog.File, error) {
	if err != nil {
		return nil, err
	}
	return probedFile{f, fs.n}, nil
}

type probedFile struct {
	raftlog.File
	n *node
}

// Sync implements raftlog.File.
func (f probedFile) Sync() error {
	f.n.probeSync(false)
	err := f.File.Sync()
	if err == nil {
		f.n.fsynced()
		f.n.probeSync(true)
	}
	return err
}
