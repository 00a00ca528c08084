// Package scrub finds damaged replicas on the disk of a node, and has them restored from other nodes.
//
// Every read verifies what it uses, and reports damage here. Besides, a pass reads all tables from the disk and verifies all
// partitions and the key index, about once in an interval. The engine replaces a damaged table by its intact blocks, and records the keys
// that it has lost. Every replica with such keys is marked, and restored from the leader of its group. If there is no healthy copy, the
// replica is kept, the log says what to do, and Stats.Damaged stays above 0. A damaged index is built again from the node's own items.
// The raft log is not scrubbed: it is checked at every start and read.
package scrub

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Config is what a Scrubber needs of its node. All fields but Interval, Unverified, Compact, RebuildIndex and Replicas are required.
type Config struct {
	Interval time.Duration // between two passes, about; 0 or less: none
	// Unverified says that the start has not verified all tables. The first pass then begins within minutes.
	Unverified bool
	DataDir    string // named in log messages

	Engine Engine
	Tables Tables // of Engine

	Replicas Replicas

	// Restore replaces this node's replica of p by a copy of the leader's. After an error it is called again.
	Restore func(ctx context.Context, p ring.PartitionID) error
	// Compact has the engine rewrite all tables after a repair. Tables that are a Salvager do not need it.
	Compact func()
	// RebuildIndex has the key index discarded and built again. It must not block. Without it the index is not checked.
	RebuildIndex func()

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

// Replicas are the replicas in an Engine. A marked one serves only if its group has no healthy one.
type Replicas interface {
	// Partitions lists them.
	Partitions(ctx context.Context) ([]ring.PartitionID, error)
	// Mark marks one as damaged, and Unmark takes that back unless the engine has lost keys of it. They must not block or call the
	// Scrubber, and take effect before a later Config.Restore.
	Mark(p ring.PartitionID)
	Unmark(p ring.PartitionID)
	// MarkLosses marks and reports all of which the engine has lost keys.
	MarkLosses(ctx context.Context) error
}

// unmarked is the default of Config.Replicas.
type unmarked struct{ engine Engine }

func (unmarked) Mark(ring.PartitionID)            {}
func (unmarked) Unmark(ring.PartitionID)          {}
func (unmarked) MarkLosses(context.Context) error { return nil }

func (u unmarked) Partitions(context.Context) ([]ring.PartitionID, error) {
	v := u.engine.View()
	defer v.Close()
	return layout.Partitions(v)
}

// Scrubber finds damage and has it repaired.
type Scrubber struct {
	cfg      Config
	reported chan struct{} // holds a token after a replica was added to damaged
	suspect  chan struct{} // holds a token if a pass should begin at once
	failed   chan struct{} // holds a token after damaged files could not be replaced

	mu    sync.Mutex // guards what follows
	stats Stats
	// damaged are the replicas that were found damaged and are not restored yet.
	damaged map[ring.PartitionID]*damage
	tables  bool // damaged files could not be replaced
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
	if c.Replicas == nil {
		c.Replicas = unmarked{c.Engine}
	}
	return &Scrubber{
		cfg: c, reported: make(chan struct{}, 1), suspect: make(chan struct{}, 1), failed: make(chan struct{}, 1),
		damaged: make(map[ring.PartitionID]*damage),
	}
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

// salvagePause is the time until damaged files that could not be replaced are tried again. The disk may have been full.
const salvagePause = 10 * time.Second

// Run scrubs and repairs until ctx ends.
func (s *Scrubber) Run(ctx context.Context) { s.RunWith(ctx, s.cfg.Restore) }

// RunWith is Run with restore in place of Config.Restore. So the parts that restore needs can be built later, and report to s.
func (s *Scrubber) RunWith(ctx context.Context, restore func(context.Context, ring.PartitionID) error) {
	var repairs sync.WaitGroup
	defer repairs.Wait()
	repairs.Go(func() { s.repairAll(ctx, restore) })
	repairs.Go(func() { s.salvageFound(ctx) })
	for first := true; ; first = false {
		select {
		case <-ctx.Done():
			return
		case <-s.suspect:
			s.pass(ctx, nil)
		case <-s.nextPass(first):
			s.Pass(ctx)
		}
	}
}

// salvageFound replaces the tables that reads and merges have found damaged, also during a slow pass, and repeats every salvage that
// has failed. Then it asks for a pass, since damage seldom comes alone.
func (s *Scrubber) salvageFound(ctx context.Context) {
	salvager, ok := s.cfg.Tables.(Salvager)
	if !ok {
		return
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-salvager.DamageFound():
		case <-s.failed:
		}
		if s.salvage(ctx) {
			routine.Signal(s.suspect)
			continue
		}
		routine.Sleep(ctx, salvagePause)
	}
}

// firstPassAfter lets a node catch up after its start. A whole interval would leave one that restarts daily without any pass.
const firstPassAfter = 5 * time.Minute

// nextPass is due about an interval from now, but not at all nodes at the same time.
func (s *Scrubber) nextPass(first bool) <-chan time.Time {
	interval := s.cfg.Interval
	if interval <= 0 {
		return nil
	}
	if first && s.cfg.Unverified {
		interval = min(interval, firstPassAfter)
	}
	return time.After(interval*9/10 + rand.N(interval/5+1))
}

// Pass reads all tables, verifies all partitions, and reports what is damaged.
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
	}
	if s.salvage(ctx) && tables != nil {
		if s.cfg.Compact != nil {
			s.cfg.Compact()
		}
		err := s.cfg.Tables.Scrub(ctx, nil)
		s.update(func() { s.tables = err != nil })
	}
	s.findDamaged(ctx, limit, s.Report)
	s.checkIndex(ctx, limit)
	if ctx.Err() == nil {
		s.update(func() { s.stats.Passes, s.stats.LastEnd = s.stats.Passes+1, time.Now() })
	}
}

// salvage replaces the tables that are known to be damaged, and marks the replicas that lose keys by that. It reports whether no such
// table is left.
func (s *Scrubber) salvage(ctx context.Context) bool {
	salvager, ok := s.cfg.Tables.(Salvager)
	if !ok {
		return true
	}
	err := salvager.Salvage()
	if err != nil {
		s.cfg.Logger.Error("a damaged file of the storage could not be replaced", "data_dir", s.cfg.DataDir, "err", err)
		routine.Signal(s.failed)
	}
	_ = s.cfg.Replicas.MarkLosses(ctx) // fails only when the node stops; it marks them at its next start
	s.update(func() {
		if s.tables && err == nil {
			for _, d := range s.damaged {
				d.verified = false // it may be whole now
			}
		}
		s.tables = err != nil
	})
	return err == nil
}

// FindDamaged verifies all partitions at full speed and returns the corrupt ones.
func (s *Scrubber) FindDamaged(ctx context.Context) (damaged []ring.PartitionID) {
	s.findDamaged(ctx, nil, func(p ring.PartitionID, _ error) { damaged = append(damaged, p) })
	return damaged
}

func (s *Scrubber) findDamaged(ctx context.Context, limit *rateLimiter, found func(ring.PartitionID, error)) {
	all, err := s.cfg.Replicas.Partitions(ctx)
	if err != nil && ctx.Err() == nil {
		s.cfg.Logger.Warn("the partitions could not be listed for a scrub", "err", err)
	}
	for _, p := range all {
		if err := s.verify(p, limit); ctx.Err() != nil {
			return
		} else if errors.Is(err, engine.ErrCorrupt) {
			found(p, err)
		}
	}
}

// Verify reads a partition at full speed and checks it.
func (s *Scrubber) Verify(p ring.PartitionID) error { return s.verify(p, nil) }

// verify skips partitions that are being installed or dropped: those are inconsistent for a while.
func (s *Scrubber) verify(p ring.PartitionID, limit *rateLimiter) error {
	v := s.cfg.Engine.UncachedView()
	defer v.Close()
	if marker, err := layout.ReadMarker(v, p); err != nil || marker.Kind != layout.NoMarker {
		return err
	}
	return storage.Verify(limitedReader{v, limit}, p)
}

// checkIndex compares the key index with the items. It gives up at items that cannot be read: their replica is repaired first.
func (s *Scrubber) checkIndex(ctx context.Context, limit *rateLimiter) {
	var from []byte
	for more := s.cfg.RebuildIndex != nil; more && ctx.Err() == nil; more = from != nil {
		var err error
		v := s.cfg.Engine.UncachedView()
		from, err = storage.VerifyIndex(limitedReader{v, limit}, from)
		v.Close()
		if errors.Is(err, storage.ErrBadIndex) {
			s.cfg.Logger.Error("the key index is damaged; building it again", "err", err)
			s.cfg.RebuildIndex()
		}
	}
}
