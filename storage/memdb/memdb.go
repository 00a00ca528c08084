// Package memdb implements engine.Engine in memory, for tests and the simulator. It is deterministic and has no goroutine. It
// simulates crashes: a power loss loses unsynced commits, the newest first.
package memdb

import (
	"bytes"
	"cmp"
	"errors"
	"math/rand/v2"
	"sync"

	"github.com/tidwall/btree"

	"github.com/ringkv/ringkv/storage/engine"
)

// DefaultMaxBatchBytes is enough for the largest command.
const DefaultMaxBatchBytes = 9 << 20

// Fault is the outcome of a commit or sync.
type Fault uint8

// The faults. After any but FaultNone Commit or Sync returns engine.ErrFailed and so does everything else on the engine,
// but for reads of views that are open, until the disk is crashed or killed and opened again.
const (
	FaultNone Fault = iota
	FaultLost       // it fails, and was not done
	FaultKept       // it fails, but was done: the caller cannot know
)

// Options configures an Engine; the zero value is valid.
type Options struct {
	// MaxBatchBytes is the largest batch; 0 means DefaultMaxBatchBytes.
	MaxBatchBytes int
	// OnCommit chooses the outcome of each commit. n counts the commits of the disk from 1. OnCommit must not use the engine.
	OnCommit func(n uint64) Fault
	// OnSync chooses the outcome of each sync with something to sync. It must not use the engine.
	OnSync func() Fault
}

// ErrOpen is returned by Disk.Open if another engine has the disk open.
var ErrOpen = errors.New("memdb: disk is in use")

type kv struct{ key, value []byte }

// tree has no lock of its own. Copy writes to the tree that it copies, so the tree of a Disk is copied only under its mutex. Views and
// batches each have their own copy, and a write copies the nodes that it changes.
type tree = btree.BTreeG[kv]

func less(a, b kv) bool { return bytes.Compare(a.key, b.key) < 0 }

// Disk has the data of an engine. It survives Crash and Kill.
type Disk struct {
	mu       sync.Mutex // guards the fields below
	tree     *tree
	unsynced []*tree // the state before each unsynced commit, oldest first
	commits  uint64
	engine   *Engine // nil if none is open
}

// maxUnsynced is the maximum number of commits that Crash can lose. It bounds the memory for old states. Older commits count as
// durable: a disk may write data before it is synced.
const maxUnsynced = 256

// NewDisk returns an empty disk.
func NewDisk() *Disk {
	return &Disk{tree: btree.NewBTreeGOptions(less, btree.Options{Degree: 32, NoLocks: true})}
}

// Open returns an engine on the disk. All commits so far are durable afterwards.
func (d *Disk) Open(o Options) (*Engine, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.engine != nil {
		return nil, ErrOpen
	}
	o.MaxBatchBytes = cmp.Or(o.MaxBatchBytes, DefaultMaxBatchBytes)
	d.unsynced = nil
	d.engine = &Engine{disk: d, opts: o}
	return d.engine, nil
}

// Kill simulates kill -9. It keeps all commits. The engine, its views and its batch return engine.ErrClosed afterwards.
func (d *Disk) Kill() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.release()
}

// Crash simulates a power loss. It is Kill, but also loses a random number of unsynced commits, the newest first, and returns
// that number.
func (d *Disk) Crash(rng *rand.Rand) (lost int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.release()
	n := len(d.unsynced)
	kept := rng.IntN(n + 1)
	if kept < n {
		d.tree = d.unsynced[kept]
	}
	d.unsynced = nil
	return n - kept
}

func (d *Disk) release() {
	if d.engine != nil {
		d.engine.err = engine.ErrClosed
		d.engine = nil
	}
}

// setState sets the state after an unsynced commit.
func (d *Disk) setState(t *tree) {
	if len(d.unsynced) == maxUnsynced {
		d.unsynced = append(d.unsynced[:0], d.unsynced[1:]...)
	}
	d.unsynced = append(d.unsynced, d.tree)
	d.tree = t
}

// New returns an engine on a new disk, with default options.
func New() *Engine {
	d := NewDisk()
	e := &Engine{disk: d, opts: Options{MaxBatchBytes: DefaultMaxBatchBytes}}
	d.engine = e
	return e
}

// Engine implements engine.Engine on a Disk.
type Engine struct {
	disk *Disk
	opts Options
	err  error  // guarded by disk.mu: why it can no longer be used
	open *batch // guarded by disk.mu
}

var _ engine.Engine = (*Engine)(nil)

// MaxBatchBytes implements engine.Engine.
func (e *Engine) MaxBatchBytes() int { return e.opts.MaxBatchBytes }

// DiskBytes returns 0.
func (e *Engine) DiskBytes() int64 { return 0 }

// View implements engine.Engine.
func (e *Engine) View() engine.View {
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	return &view{engine: e, tree: e.disk.tree.Copy(), failed: e.err}
}

// Batch implements engine.Engine. It panics if another batch is open.
func (e *Engine) Batch() engine.Batch {
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	if e.open != nil {
		panic("memdb: another batch is open")
	}
	e.open = &batch{engine: e, tree: e.disk.tree.Copy()}
	return e.open
}

// Sync implements engine.Engine.
func (e *Engine) Sync() error {
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	if e.err != nil || len(e.disk.unsynced) == 0 {
		return e.err
	}
	fault := FaultNone
	if e.opts.OnSync != nil {
		fault = e.opts.OnSync()
	}
	if fault != FaultLost {
		e.disk.unsynced = nil
	}
	if fault != FaultNone {
		e.err = engine.ErrFailed
	}
	return e.err
}

// Close closes the engine. All commits stay on the disk.
func (e *Engine) Close() error {
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	if e.disk.engine == e {
		e.disk.engine = nil
		if e.err == nil {
			e.disk.unsynced = nil
		}
	}
	e.err = engine.ErrClosed
	return nil
}

func (e *Engine) usable() error {
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	return e.err
}

// commit sets the state of the disk to t, unless OnCommit chooses another outcome.
func (e *Engine) commit(t *tree) error {
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	e.open = nil
	if e.err != nil {
		return e.err
	}
	e.disk.commits++
	fault := FaultNone
	if e.opts.OnCommit != nil {
		fault = e.opts.OnCommit(e.disk.commits)
	}
	if fault != FaultLost {
		e.disk.setState(t)
	}
	if fault != FaultNone {
		e.err = engine.ErrFailed
	}
	return e.err
}

func (e *Engine) discard() {
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	e.open = nil
}
