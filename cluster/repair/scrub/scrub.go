// Package scrub finds damaged replicas on the disk of a node, and has them restored from other nodes.
//
// Every read verifies what it uses, and reports damage here. Besides, a pass reads all tables from the disk and verifies all
// partitions and the indexes, about once in an interval. The engine replaces a damaged table by its intact blocks, and records the keys
// that it has lost. Every replica with such keys is marked, and restored from the leader of its group. If there is no healthy copy, the
// replica is kept, the log says what to do, and Stats.Damaged stays above 0. A damaged index is built again from the node's own items.
// A pass keeps its rate when it finds damage, and so does the one that follows damage that a read or a merge has found.
// The raft log is not scrubbed: it is checked at every start and read.
package scrub

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/jobs"
	"github.com/ringkv/ringkv/storage/layout"
)

// Config is what a Scrubber needs of its node. All fields but Interval, Unverified, RebuildIndex, RebuildFieldIndexes, Replicas,
// Room and Jobs are required.
type Config struct {
	Interval time.Duration // between two passes, about; 0 or less: none
	// Unverified says that the start has not verified all tables. The first pass then begins within minutes.
	Unverified bool
	DataDir    string // named in log messages

	Engine Engine
	Tables Tables // of Engine

	Replicas Replicas
	// Room returns the free bytes above the disk's reserve.
	Room func() int64

	// RebuildIndex has the key index discarded and built again. It must not block. Without it the index is not checked.
	RebuildIndex func()
	// RebuildFieldIndexes is the same for the field indexes.
	RebuildFieldIndexes func()

	Jobs   *jobs.Board // gets the outcome of each pass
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
	// BackgroundBytes is how much the engine's uncached views have read from the files.
	BackgroundBytes() int64
	// Lost returns the ranges in which the engine knows that it has lost keys.
	Lost() []engine.KeyRange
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
	// Scrubber, and take effect before a later restore.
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

	mu          sync.Mutex // guards what follows
	unpaused    int        // bytes that the limited readers have read since the last pause
	pausedUntil time.Time  // the end of the last pause of any limited reader
	atTables    int        // passes that check the tables now
	stats       Stats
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

// Run scrubs and repairs until ctx ends. restore replaces this node's replica of a partition by a copy of the leader's, and is called
// again after an error. It is no part of Config, because the parts that it needs report to s, and so are built later.
func (s *Scrubber) Run(ctx context.Context, restore func(context.Context, ring.PartitionID) error) {
	var repairs sync.WaitGroup
	defer repairs.Wait()
	repairs.Go(func() { s.repairAll(ctx, restore) })
	repairs.Go(func() { s.salvageFound(ctx) })
	pause := s.cfg.Interval
	if s.cfg.Unverified {
		pause = min(pause, firstPassAfter)
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.suspect:
		case <-afterAbout(pause):
		}
		began := time.Now()
		err := s.pass(ctx)
		pause = s.pauseAfter(time.Since(began), err)
	}
}

// salvageFound replaces the tables that reads and merges have found damaged, also during a slow pass, and repeats every salvage that
// has failed. Then it asks for a pass unless one was checking the tables, since damage seldom comes alone.
func (s *Scrubber) salvageFound(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.cfg.Tables.DamageFound():
		case <-s.failed:
		}
		var atTables bool
		s.update(func() { atTables = s.atTables > 0 })
		if s.salvage(ctx) != nil {
			routine.Sleep(ctx, salvagePause)
		} else if !atTables {
			routine.Signal(s.suspect)
		}
	}
}

// firstPassAfter lets a node catch up after its start. A whole interval would leave one that restarts daily without any pass.
const firstPassAfter = 5 * time.Minute

// pauseAfter returns the time from the end of a pass to the next one. Passes begin an interval apart. One that has failed is repeated
// sooner, so that health soon shows whether the failure lasts, but such repeats take at most a tenth of the time.
func (s *Scrubber) pauseAfter(took time.Duration, err error) time.Duration {
	pause := s.cfg.Interval - min(took, s.cfg.Interval/2)
	if err != nil {
		pause = min(pause, max(time.Minute, 10*took))
	}
	return pause
}

// afterAbout is time.After with a jitter, so that not all nodes scrub at the same time. Without a positive pause it never fires.
func afterAbout(pause time.Duration) <-chan time.Time {
	if pause <= 0 {
		return nil
	}
	return time.After(pause*9/10 + rand.N(pause/5+1))
}

// Pass reads all tables, verifies all partitions, and reports what is damaged.
func (s *Scrubber) Pass(ctx context.Context) { _ = s.pass(ctx) } // Config.Jobs gets the error

// pass returns an error if it could not check everything. Damage is no such error: a pass is there to find it.
func (s *Scrubber) pass(ctx context.Context) error {
	limit := s.newRateLimiter(ctx)
	err := cmp.Or(s.checkTables(ctx, limit), s.findDamaged(ctx, limit, s.Report), s.checkIndex(ctx, limit), s.checkFieldIndexes(ctx, limit))
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	s.cfg.Jobs.Report(jobs.Scrub, err)
	if err != nil {
		s.cfg.Logger.Warn("a scrub could not check everything", "err", err)
		return err
	}
	s.update(func() { s.stats.Passes, s.stats.LastEnd = s.stats.Passes+1, time.Now() })
	return nil
}

// checkTables reads all tables, and has the damaged ones replaced.
func (s *Scrubber) checkTables(ctx context.Context, limit *rateLimiter) error {
	s.update(func() { s.atTables++ })
	defer s.update(func() { s.atTables-- })
	err := s.cfg.Tables.Scrub(ctx, limit.wait)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if errors.Is(err, engine.ErrCorrupt) {
		s.cfg.Logger.Error("a file of the storage is damaged; looking for what is in it", "err", err)
		err = nil
	}
	_ = s.salvage(ctx) // salvageFound repeats it, and Stats.Damaged shows its failure
	return err
}

// salvage replaces the tables that are known to be damaged, and marks the replicas that lose keys by that. It returns an error if such a
// table is left.
func (s *Scrubber) salvage(ctx context.Context) error {
	err := s.cfg.Tables.Salvage()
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
	return err
}

// FindDamaged verifies all partitions at full speed and returns the corrupt ones.
func (s *Scrubber) FindDamaged(ctx context.Context) (damaged []ring.PartitionID) {
	_ = s.findDamaged(ctx, nil, func(p ring.PartitionID, _ error) { damaged = append(damaged, p) })
	return damaged
}

// findDamaged returns the first error that is no damage.
func (s *Scrubber) findDamaged(ctx context.Context, limit *rateLimiter, found func(ring.PartitionID, error)) error {
	all, failed := s.cfg.Replicas.Partitions(ctx)
	for _, p := range all {
		switch err := s.verify(p, limit); {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, engine.ErrCorrupt):
			found(p, err)
		default:
			failed = cmp.Or(failed, err)
		}
	}
	return failed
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
	return storage.Verify(limit.reader(v), p)
}

// checkIndex compares the key index with the items. It gives up at items that cannot be read: their replica is repaired first.
func (s *Scrubber) checkIndex(ctx context.Context, limit *rateLimiter) (err error) {
	var from []byte
	for more := s.cfg.RebuildIndex != nil; more && ctx.Err() == nil; more = from != nil {
		v := s.cfg.Engine.UncachedView()
		from, err = storage.VerifyIndex(limit.reader(v), from)
		v.Close()
	}
	switch {
	case errors.Is(err, storage.ErrBadIndex):
		s.cfg.Logger.Error("the key index is damaged; building it again", "err", err)
		s.cfg.RebuildIndex()
	case !errors.Is(err, engine.ErrCorrupt):
		return err
	}
	return nil
}

// checkFieldIndexes compares the entries of the field indexes with the values of their records. It skips partitions whose items cannot be
// read: their replicas are repaired first.
func (s *Scrubber) checkFieldIndexes(ctx context.Context, limit *rateLimiter) error {
	if s.cfg.RebuildFieldIndexes == nil {
		return nil
	}
	run := func(check func(engine.Reader) error) error {
		v := s.cfg.Engine.UncachedView()
		defer v.Close()
		if err := check(limit.reader(v)); !errors.Is(err, engine.ErrCorrupt) {
			return err
		}
		return nil
	}
	var checks []func(engine.Reader) error
	err := run(func(r engine.Reader) (err error) {
		checks, err = indexing.NewReader(r).Checks()
		return err
	})
	for i := 0; i < len(checks) && err == nil && ctx.Err() == nil; i++ {
		err = run(checks[i])
	}
	if errors.Is(err, fieldindex.ErrDamaged) {
		s.cfg.Logger.Error("the field indexes are damaged; building them again", "err", err)
		s.cfg.RebuildFieldIndexes()
		return nil
	}
	return err
}
