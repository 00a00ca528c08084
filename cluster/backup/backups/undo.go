package backups

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// maxUndos is how many log entries of an undo are in flight at most, if there are fewer partitions.
const maxUndos = 64

// errTooLateToUndo is returned once a restore can only be finished.
var errTooLateToUndo = fmt.Errorf("%w: the restore has stored all keys, and cannot be undone; unless it is still running or has succeeded, "+
	`send the backup again to finish it, or for a standby repeat "ringkv standby promote"`, ErrNotEmpty)

// GiveUp ends a restore that was interrupted, and deletes what it brought. A restore that is still running fails, or else GiveUp does.
// A standby may have the only copy of its keys, so GiveUp ends one only if confirmed is the ID of this cluster. Otherwise confirmed is "".
// Errors: ErrNotEmpty if a part of the keys is in use already, or if confirmed does not fit.
func (r *Restorer) GiveUp(ctx context.Context, confirmed string) error {
	partitions := r.cluster.partitions()
	if partitions == 0 {
		return router.ErrNotMember
	}
	if confirmed != "" && confirmed != r.cluster.id() {
		return fmt.Errorf("%w: the request names the standby %.64q, which is another cluster; check the address", ErrNotEmpty, confirmed)
	}
	states, err := r.states(ctx, partitions)
	if err != nil {
		return err
	}
	if confirmed == "" && isStandby(states[decider]) && states[decider].Count&command.RestoreGivenUp == 0 {
		return errIsStandby
	}
	var ended []command.Version // restores that 0.2.0 or 0.3.0 began at once can share the partitions
	for i := range states {
		if id := states[i].Version; states[i].Count&command.RestoreLoading != 0 && !slices.Contains(ended, id) {
			if err := r.giveUp(ctx, uint64(id), partitions); err != nil {
				return err
			}
			ended = append(ended, id)
		}
	}
	if last := states[decider]; last.Count&(command.RestoreLoading|command.RestoreGivenUp) != 0 { // an earlier undo may have failed here
		return r.revertIndexes(ctx, uint64(last.Version))
	}
	return nil
}

// giveUp undoes the restore with an ID, also in partitions where it has yet to begin. It leaves out those that another restore has.
func (r *Restorer) giveUp(ctx context.Context, id uint64, partitions int) error {
	states, err := r.states(ctx, partitions)
	if err != nil {
		return err
	}
	for i := range states {
		if uint64(states[i].Version) == id && states[i].Count&(command.RestoreLoading|command.RestoreGivenUp) == 0 {
			return errTooLateToUndo
		}
	}
	return r.eachAfterDecider(ctx, len(states), func(ctx context.Context, p ring.PartitionID) error {
		undo := command.Restore{Step: command.RestoreUndo, ID: id}
		if before := uint64(states[p].Version); before != id { // with its own ID, the step would take a finished partition for an untouched one
			if states[p].Count&command.RestoreLoading != 0 {
				return nil
			}
			undo.After = before
		}
		return r.repeatUndo(ctx, p, undo, max(maxUndos/len(states), 1))
	})
}

// repeatUndo repeats a step until it finds nothing to delete. Each entry goes on where the last has stopped, so it sends several in each round
// trip.
func (r *Restorer) repeatUndo(ctx context.Context, p ring.PartitionID, undo command.Restore, steps int) error {
	for {
		var g errgroup.Group
		var done atomic.Bool
		for range steps {
			g.Go(func() error {
				res, err := r.step(ctx, p, undo)
				if err == nil && res.Count == 0 {
					done.Store(true)
				}
				return err
			})
		}
		err := g.Wait()
		if done.Load() {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// takeBack undoes a restore that some partitions have begun and another one has refused. It returns the refusal.
func (r *Restorer) takeBack(ctx context.Context, id uint64, partitions int, refusal error) error {
	if err := r.giveUp(ctx, id, partitions); err != nil {
		return fmt.Errorf("%w: a partition has refused the restore, and others have begun it; end it with %s: %v", router.ErrUnavailable, undoCommand, err)
	}
	return refusal
}
