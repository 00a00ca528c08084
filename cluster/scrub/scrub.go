// Package scrub finds damaged replicas on the disk of a node, and has them restored from other nodes.
//
// Every read verifies checksums, and reports damage here. Besides, a pass reads all tables and verifies all partitions, about
// once in an interval. A damaged replica is restored from the leader of its group. If nobody else has the replica, or the
// damage stays, the log says what to do, and Stats.Damaged stays above 0. Damage that is found while an entry is applied stops
// the node. The raft log is not scrubbed: it is checked at every start and read.
package scrub

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// Config is what a Scrubber needs of its node. All fields but Interval and Compact are required.
type Config struct {
	Interval time.Duration // between two passes, about; 0 or less: none
	DataDir  string        // named in log messages

	Engine Engine
	Tables Tables // of Engine

	// Restore replaces this node's replica of p by a copy of the leader's.
	Restore func(ctx context.Context, p ring.PartitionID) error
	// Compact has the engine rewrite all tables after a repair. Tables that are a Salvager do not need it.
	Compact func()

	Logger *slog.Logger
}

// Engine has the partitions.
type Engine interface {
	View() engine.View
	UncachedView() engine.View // reads from the disk
	DiskBytes() int64
}

// Tables are the files of an Engine.
type Tables interface {
	// Scrub verifies all of them. It calls wait after every few bytes, unless wait is nil, and ends with its error.
	Scrub(ctx context.Context, wait func(bytes int) error) error
}

// Salvager is implemented by Tables that find and replace damaged files themselves.
type Salvager interface {
	// DamageFound holds a token after the engine has found a damaged one.
	DamageFound() <-chan struct{}
	// Salvage replaces the damaged ones by what can be read of them.
	Salvage() error
}

// Scrubber finds damage and has it repaired.
type Scrubber struct {
	cfg      Config
	reported chan ring.PartitionID

	mu    sync.Mutex // guards what follows
	stats Stats
	// damaged are the replicas that were found damaged and are not restored yet.
	damaged map[ring.PartitionID]bool
	tables  bool // files are damaged although all partitions are whole
}

// Stats is what scrubbing has found since the start.
type Stats struct {
	Passes   uint64
	LastEnd  time.Time // zero before the first
	Restored uint64    // replicas that were restored because of damage
	Damaged  int       // replicas that are damaged now; files beside them count as one
}

// New returns a Scrubber that works once Run is called.
func New(c Config) *Scrubber {
	return &Scrubber{cfg: c, reported: make(chan ring.PartitionID, 16), damaged: make(map[ring.PartitionID]bool)}
}

// Stats returns the present numbers.
func (s *Scrubber) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.stats
	st.Damaged = len(s.damaged)
	if s.tables {
		st.Damaged++
	}
	return st
}

func (s *Scrubber) update(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn()
}

// Report has a partition verified and repaired soon if err says that it is corrupt. It drops reports if 16 are waiting: the
// damage is found again.
func (s *Scrubber) Report(p ring.PartitionID, err error) {
	if !errors.Is(err, engine.ErrCorrupt) {
		return
	}
	select {
	case s.reported <- p:
	default:
	}
}

// Run scrubs until ctx ends.
func (s *Scrubber) Run(ctx context.Context) {
	var damageFound <-chan struct{}
	if salvager, ok := s.cfg.Tables.(Salvager); ok {
		damageFound = salvager.DamageFound()
	}
	for {
		select {
		case <-ctx.Done():
			return
		case p := <-s.reported:
			s.repair(ctx, []ring.PartitionID{p})
		case <-damageFound:
			s.pass(ctx, nil)
		case <-s.nextPass():
			s.Pass(ctx)
		}
	}
}

// nextPass is due about an interval from now, but not at all nodes at the same time.
func (s *Scrubber) nextPass() <-chan time.Time {
	interval := s.cfg.Interval
	if interval <= 0 {
		return nil
	}
	return time.After(interval*9/10 + rand.N(interval/5+1))
}

// Pass reads all tables, verifies all partitions, and repairs what is damaged.
func (s *Scrubber) Pass(ctx context.Context) { s.pass(ctx, s.newRateLimiter(ctx)) }

// pass is Pass, at full speed if limit is nil.
func (s *Scrubber) pass(ctx context.Context, limit *rateLimiter) {
	tables := s.cfg.Tables.Scrub(ctx, limit.wait)
	if ctx.Err() != nil {
		return
	}
	if tables != nil {
		s.cfg.Logger.Error("a file of the storage is damaged; looking for what is in it", "err", tables)
		limit = nil
		s.salvage() // first: restoring a replica reads it to delete it
	}
	s.repair(ctx, s.findDamaged(ctx, limit))
	if tables != nil {
		if s.cfg.Compact != nil {
			s.cfg.Compact()
		}
		s.checkRepair(ctx)
	}
	if ctx.Err() == nil {
		s.update(func() { s.stats.Passes, s.stats.LastEnd = s.stats.Passes+1, time.Now() })
	}
}

func (s *Scrubber) salvage() {
	if salvager, ok := s.cfg.Tables.(Salvager); ok {
		if err := salvager.Salvage(); err != nil {
			s.cfg.Logger.Error("a damaged file of the storage could not be replaced", "err", err)
		}
	}
}

// FindDamaged verifies all partitions at full speed and returns the corrupt ones.
func (s *Scrubber) FindDamaged(ctx context.Context) []ring.PartitionID {
	return s.findDamaged(ctx, nil)
}

func (s *Scrubber) findDamaged(ctx context.Context, limit *rateLimiter) []ring.PartitionID {
	v := s.cfg.Engine.View()
	all, err := layout.Partitions(v)
	v.Close()
	if err != nil {
		s.cfg.Logger.Error("list partitions", "err", err)
		return nil
	}
	var damaged []ring.PartitionID
	for _, p := range all {
		if ctx.Err() != nil {
			return nil
		}
		if err := s.verify(p, limit); errors.Is(err, engine.ErrCorrupt) {
			damaged = append(damaged, p)
		}
	}
	return damaged
}

// Verify reads a partition at full speed and checks it.
func (s *Scrubber) Verify(p ring.PartitionID) error { return s.verify(p, nil) }

// verify skips partitions that are being installed or dropped: those are inconsistent for a while.
func (s *Scrubber) verify(p ring.PartitionID, limit *rateLimiter) (err error) {
	v := s.cfg.Engine.UncachedView()
	defer v.Close()
	_, installing, err := snapshot.PendingInstall(v, p)
	dropping, err2 := snapshot.PendingDrop(v, p)
	if err := errors.Join(err, err2); err != nil || installing || dropping {
		return err
	}
	defer func() {
		// Badger trusts the content of a block, so reading a damaged one may panic.
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: reading partition %d ended in: %v", engine.ErrCorrupt, p, r)
		}
	}()
	return storage.Verify(limitedReader{v, limit}, p)
}

// repair restores the damaged ones among some partitions, one after the other.
func (s *Scrubber) repair(ctx context.Context, partitions []ring.PartitionID) {
	for _, p := range partitions {
		err := s.Verify(p)
		if !errors.Is(err, engine.ErrCorrupt) {
			s.update(func() { delete(s.damaged, p) })
			continue
		}
		s.cfg.Logger.Error("a replica is damaged on disk; restoring it from its group's leader", "partition", p, "err", err)
		s.update(func() { s.damaged[p] = true })
		if err = s.cfg.Restore(ctx, p); err == nil {
			err = s.Verify(p)
		}
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			s.cfg.Logger.Error("a replica stays damaged; if this goes on, stop the node, empty its data directory and start it with --join: it gets its replicas from the other nodes",
				"partition", p, "data_dir", s.cfg.DataDir, "err", err)
			continue
		}
		s.update(func() {
			delete(s.damaged, p)
			s.stats.Restored++
		})
	}
}

// checkRepair verifies all tables and partitions after a repair, and logs the result.
func (s *Scrubber) checkRepair(ctx context.Context) {
	err := s.cfg.Tables.Scrub(ctx, nil)
	if ctx.Err() != nil {
		return
	}
	left := s.FindDamaged(ctx)
	s.update(func() { s.tables = err != nil || len(left) > 0 })
	if err != nil || len(left) > 0 {
		s.cfg.Logger.Error("the storage stays damaged: stop the node, empty its data directory and start it with --join: it gets its replicas from the other nodes",
			"data_dir", s.cfg.DataDir, "partitions", left, "err", err)
		return
	}
	s.cfg.Logger.Info("the storage is whole again")
}
