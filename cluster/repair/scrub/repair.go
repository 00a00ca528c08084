package scrub

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// The pause between two rounds of repairs doubles from minRepairPause to maxRepairPause while no repair succeeds.
const (
	minRepairPause = 50 * time.Millisecond
	maxRepairPause = 5 * time.Second

	// A replica that is not restored after firstAlarm is logged, and again every alarmEvery.
	firstAlarm = 30 * time.Second
	alarmEvery = 10 * time.Minute
)

// damage is a replica that waits for its repair.
type damage struct {
	// Scrubber.mu guards these.
	reports  int
	verified bool // it was verified after a repair had failed

	alarm time.Time // only the repairing goroutine uses it
}

// Report has the replica of p marked at once and repaired soon, if err says that it is corrupt. It does not block.
func (s *Scrubber) Report(p ring.PartitionID, err error) {
	if !errors.Is(err, engine.ErrCorrupt) {
		return
	}
	s.mu.Lock()
	d, known := s.damaged[p]
	if !known {
		d = &damage{alarm: time.Now().Add(firstAlarm)}
		s.damaged[p] = d
		s.cfg.Replicas.Mark(p) // before a repair can begin
	}
	d.reports++
	s.mu.Unlock()
	if known {
		return
	}
	s.cfg.Logger.Error("a replica is damaged on disk; repairing it from its group's leader", "partition", p, "err", err)
	routine.Signal(s.reported)
}

// repairAll repairs the damaged replicas until ctx ends. Each gets one attempt in a round, so one without a healthy copy delays no other.
func (s *Scrubber) repairAll(ctx context.Context, restore func(context.Context, ring.PartitionID) error) {
	pause := minRepairPause
	for ctx.Err() == nil {
		var damaged []ring.PartitionID
		s.update(func() { damaged = slices.Sorted(maps.Keys(s.damaged)) })
		slices.Reverse(damaged) // the metadata group first: the other repairs may need its addresses
		var again <-chan time.Time
		for _, p := range damaged {
			if s.repair(ctx, p, restore) {
				pause = minRepairPause
			}
		}
		if len(damaged) > 0 {
			again, pause = time.After(pause), min(2*pause, maxRepairPause)
		}
		select {
		case <-ctx.Done():
		case <-again:
		case <-s.reported:
			pause = minRepairPause
		}
	}
}

// repair makes one attempt to restore a replica, and reports whether it succeeded.
func (s *Scrubber) repair(ctx context.Context, p ring.PartitionID, restore func(context.Context, ring.PartitionID) error) bool {
	var d *damage
	var reports int
	s.update(func() { d, reports = s.damaged[p], s.damaged[p].reports })
	err := restore(ctx, p)
	if ctx.Err() != nil {
		return false
	}
	if err != nil {
		s.keep(ctx, p, d, err)
		return false
	}
	s.update(func() {
		if d.reports == reports { // otherwise the new state may be damaged as well
			delete(s.damaged, p)
			s.stats.Restored++
		}
	})
	return true
}

// keep handles a replica that could not be restored. The damage may have been in memory only, or in a part of a table that was not
// needed. So the replica is verified once, and serves again if it is whole.
func (s *Scrubber) keep(ctx context.Context, p ring.PartitionID, d *damage, err error) {
	var verified bool
	if s.update(func() { verified, d.verified = d.verified, true }); !verified {
		if _ = s.salvage(ctx); !s.lostKeys(p) && s.Verify(p) == nil {
			s.cfg.Replicas.Unmark(p)
		}
	}
	if time.Now().After(d.alarm) {
		d.alarm = time.Now().Add(alarmEvery)
		s.cfg.Logger.Error("a replica stays damaged, since no healthy replica sends a raft snapshot; keep the data directory, and follow "+
			`"Damaged replicas" in docs/troubleshooting.md`, "partition", p, "data_dir", s.cfg.DataDir, "err", err)
	}
}

// lostKeys reports whether the engine knows that it has lost keys of p. Reading that replica cannot show that it is whole.
func (s *Scrubber) lostKeys(p ring.PartitionID) bool {
	start, end := layout.StateRange(p)
	return slices.ContainsFunc(s.cfg.Tables.Lost(), engine.KeyRange{Start: start, End: end}.Overlaps)
}
