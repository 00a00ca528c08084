package vacuum

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	// tickInterval is how often a node looks whether it should drive a vacuum.
	tickInterval = time.Second
	// patience is how long an obstacle may last before the vacuum fails. It covers an election, but not the restart of a large node.
	patience = 10 * time.Second
	// storeTimeout ends one attempt to store a checkpoint.
	storeTimeout = 10 * time.Second
)

// Run drives the vacuums while this node leads the metadata group, until ctx ends.
func (v *Vacuums) Run(ctx context.Context) {
	defer routine.Start(ctx, v.keepStoringRefusals)()
	for range routine.Ticks(ctx, tickInterval) {
		if s := v.due(); s != nil {
			v.drive(ctx, s)
		}
	}
}

// due returns the vacuum that this node should drive, or nil. One with Now runs first, and the other one continues afterwards.
func (v *Vacuums) due() *stored {
	if !v.leads() {
		return nil
	}
	r := v.localRecord()
	return cmp.Or(r.running(true), r.running(false))
}

func (v *Vacuums) leads() bool { return v.cfg.Router.Leader(ring.MetaPartition) == v.cfg.Router.Self() }

// drive runs a vacuum and stores its result. It stops without one when the vacuum is no longer due here.
func (v *Vacuums) drive(ctx context.Context, s *stored) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer routine.Start(ctx, func(ctx context.Context) {
		for range routine.Ticks(ctx, tickInterval) {
			if due := v.due(); due == nil || due.attemptID() != s.attemptID() {
				cancel()
			}
		}
	})()
	own := *s
	d := &driver{Vacuums: v, vacuum: &own, loads: s.Loads, caller: v.newCaller(v.cfg.Router.State(), patience)}
	v.driver.Store(d)
	defer v.driver.Store(nil)
	failure := d.run(ctx)
	if ctx.Err() != nil {
		return
	}
	if failure != nil {
		v.cfg.Logger.Warn("the vacuum has failed", "started", s.Started, "now", s.Now, "err", failure)
	} else {
		v.cfg.Logger.Info("the vacuum is complete", "started", s.Started, "now", s.Now)
	}
	// If the result is not stored, the next driver continues from the last checkpoint.
	_ = d.store(ctx, func(r *record, s *stored) { r.end(s, time.Now().UTC(), failure) })
}

// driver takes one vacuum through its steps.
type driver struct {
	*Vacuums
	vacuum *stored // as of the start of the driver, or of the last time that mustRepeat has set it back
	loads  loads
	caller *caller
}

// run returns nil when the vacuum is complete. Its error is a sentence for the operator, unless ctx has ended.
func (d *driver) run(ctx context.Context) error {
	for {
		if err := d.wait(ctx); err != nil {
			return err
		}
		repeat, err := d.mustRepeat(ctx)
		if err == nil && !repeat {
			if err := d.erase(ctx); err != nil {
				return err
			}
			repeat, err = d.mustRepeat(ctx)
		}
		if err != nil || !repeat {
			return err
		}
	}
}

// erase has the members delete the files that may have something from before the end of the wait.
func (d *driver) erase(ctx context.Context) error {
	d.caller.setPlacement(d.cfg.Router.State()) // the placement may have changed during the wait, and must not from now on
	switch d.vacuum.CutPlacement {
	case 0:
		if err := d.cutLogs(ctx); err != nil {
			return err
		}
	case d.caller.placement:
	default:
		return errPlacement
	}
	if err := d.compactTables(ctx); err != nil {
		return err
	}
	d.caller.board.begin("checking all nodes")
	_, err := d.caller.checkAll(ctx)
	return err
}

// store changes the vacuum in the record, unless that has another attempt by now. It retries until ctx ends. edit may run more than once.
func (d *driver) store(ctx context.Context, edit func(*record, *stored)) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, storeTimeout)
		err := d.change(attempt, func(r *record) bool {
			s := r.find(func(s *stored) bool { return s.State == vacuumstatus.Running && s.attemptID() == d.vacuum.attemptID() })
			if s != nil {
				edit(r, s)
			}
			return s != nil
		})
		cancel()
		if err == nil {
			return nil
		}
		if !routine.Sleep(ctx, tickInterval) {
			return context.Cause(ctx)
		}
	}
}

// wait returns when the state machines have nothing left that the vacuum must erase.
func (d *driver) wait(ctx context.Context) error {
	if d.vacuum.Waited {
		return nil
	}
	if d.vacuum.Responses == nil {
		d.caller.board.begin("purging expired keys and finished transactions")
		d.caller.setPlacement(d.cfg.Router.State())
		if _, err := d.caller.runCurrent(ctx, request{Task: taskPurge, Records: !d.vacuum.Now}); err != nil {
			return err
		}
	}
	if err := d.awaitResponses(ctx); err != nil {
		return err
	}
	return d.store(ctx, func(_ *record, s *stored) {
		s.Responses, s.WaitEnds, s.Waited = nil, time.Time{}, true
		s.Loads = d.loads
	})
}

// awaitResponses returns when the responses are gone that were stored at its first question.
func (d *driver) awaitResponses(ctx context.Context) error {
	responses := d.vacuum.Responses
	for left := d.vacuum.WaitLeft(); !d.vacuum.Now; {
		d.caller.board.begin("waiting for stored responses to expire")
		if err := d.sleep(ctx, left); err != nil {
			return err
		}
		d.caller.setPlacement(d.cfg.Router.State())
		found, err := d.findResponses(ctx, responses)
		if err != nil {
			return err
		}
		if responses == nil {
			responses = found.Responses
		}
		left = found.WaitLeft
		if left == 0 {
			break
		}
		ends := time.Now().Add(left).UTC()
		if err := d.store(ctx, func(_ *record, s *stored) { s.Responses, s.WaitEnds, s.Loads = responses, ends, d.loads }); err != nil {
			return err
		}
	}
	return nil
}

// findResponses runs taskResponses. In a standby, the first question also allows for the loads that are on time.
func (d *driver) findResponses(ctx context.Context, awaited map[ring.PartitionID]command.Millis) (result, error) {
	ask := func() (result, error) {
		return d.caller.runCurrent(ctx, request{Task: taskResponses, Responses: awaited})
	}
	if awaited != nil || !d.vacuum.watchesLoads() {
		return ask()
	}
	if err := d.lookAtLoads(ctx); err != nil {
		return result{}, err
	}
	d.loads.Repeated = false // the question finds all that was loaded so far
	found, err := ask()
	if err != nil {
		return result{}, err
	}
	if d.loads.Until.IsZero() {
		d.loads.Until = time.Now().Add(found.WaitLeft).UTC()
	}
	if found.WaitLeft > 0 && !d.loads.Over {
		found.WaitLeft += onTime
		for p := range found.Responses {
			found.Responses[p] += command.Millis(onTime.Milliseconds())
		}
	}
	return found, nil
}

// cutLogs has all members drop their raft logs and change logs up to one index for each partition.
func (d *driver) cutLogs(ctx context.Context) error {
	for {
		found, err := d.sealAndCut(ctx)
		if err != nil {
			return err
		}
		if !found.Unsealed {
			return d.store(ctx, func(_ *record, s *stored) { s.CutPlacement = d.caller.placement })
		}
	}
}

// sealAndCut is one try of cutLogs. It returns the result of taskCut.
//
// A file of the change log cannot lose its first part. So each member first starts a new file, and the cut is the highest index that any
// old file has.
func (d *driver) sealAndCut(ctx context.Context) (result, error) {
	d.caller.board.begin("cutting the logs")
	seal := rand.Uint64()
	sealed, err := d.caller.runCurrent(ctx, request{Task: taskSeal, Seal: seal})
	if err != nil {
		return result{}, err
	}
	if err := d.awaitArchives(ctx); err != nil {
		return result{}, err
	}
	d.caller.board.begin("cutting the logs")
	if _, err := d.caller.runAll(ctx, request{Task: taskSync, Indexes: sealed.Applied}); err != nil {
		return result{}, err
	}
	return d.caller.runAll(ctx, request{Task: taskCut, Indexes: sealed.Applied, Seal: seal})
}

// compactTables has a third of the members work at a time, in an order that every driver repeats. So a new driver asks those that are at
// work already. The members of a zone come together, because they share few partitions.
func (d *driver) compactTables(ctx context.Context) error {
	all := d.caller.nodes
	left := slices.DeleteFunc(slices.Clone(all), func(n meta.Node) bool { return slices.Contains(d.vacuum.Compacted, n.ID) })
	slices.SortStableFunc(left, func(a, b meta.Node) int { return cmp.Compare(a.Zone, b.Zone) })
	begin := func(done int) {
		d.caller.board.begin(fmt.Sprintf("compacting tables, %d of %d nodes done", done, len(all)))
	}
	begin(len(all) - len(left))
	return each(ctx, left, max(len(all)/3, 1), func(ctx context.Context, n meta.Node) error {
		if _, err := d.caller.run(ctx, n, request{Task: taskCompact, ID: d.vacuum.attemptID()}); err != nil {
			return err
		}
		return d.store(ctx, func(_ *record, s *stored) {
			if !slices.Contains(s.Compacted, n.ID) {
				s.Compacted = append(s.Compacted, n.ID)
			}
			begin(len(s.Compacted))
		})
	})
}
