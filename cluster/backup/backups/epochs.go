package backups

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// epochs is what one request knows of the suspension of each partition.
type epochs struct {
	r        *Restorer
	results  []command.Result // the last answers
	failures []error          // a partition that has failed is not asked again
	decided  bool             // partition 0 has had its command
}

// readEpochs asks all partitions. It fails only if none answers.
func (r *Restorer) readEpochs(ctx context.Context) (*epochs, error) {
	partitions, err := r.partitions()
	if err != nil {
		return nil, err
	}
	e := &epochs{r: r, results: make([]command.Result, partitions), failures: make([]error, partitions)}
	e.send(ctx, 0)
	if !slices.Contains(e.failures, nil) {
		return nil, fmt.Errorf("%w: %v", router.ErrUnavailable, e.failures[0]) // %v: a read of the epoch has no outcome
	}
	return e, nil
}

func (e *epochs) highest() (highest uint64) {
	for _, res := range e.results {
		highest = max(highest, uint64(res.Version))
	}
	return highest
}

func (e *epochs) restoring() bool {
	return slices.ContainsFunc(e.results, func(res command.Result) bool { return res.Count&command.RestoreLoading != 0 })
}

// next returns the first epoch that is at least the highest of all partitions, and says what the caller wants.
func (e *epochs) next(suspended bool) uint64 {
	return nextEpoch(e.r.cluster.id(), e.highest(), suspended)
}

// decide sends a command to partition 0 before the others get their epoch.
func (e *epochs) decide(ctx context.Context, c command.Command) error {
	res, err := e.r.applySuspend(ctx, decider, c)
	if err != nil {
		return router.WriteError(err)
	}
	e.results[decider], e.decided = res, true
	return nil
}

// raise brings the partitions to an epoch.
func (e *epochs) raise(ctx context.Context, epoch uint64) error {
	e.send(ctx, epoch)
	switch failed := e.failed(); {
	case len(failed) > 0:
		return fmt.Errorf("%w: %d of %d partitions have not confirmed the change, so retry it: %v",
			router.ErrUnknownOutcome, len(failed), len(e.results), failed[0])
	case slices.ContainsFunc(e.results, func(res command.Result) bool { return uint64(res.Version) != epoch }):
		return fmt.Errorf("%w: another request has suspended or resumed the cluster meanwhile", router.ErrUnknownOutcome)
	}
	return nil
}

func (e *epochs) failed() []error {
	return slices.DeleteFunc(slices.Clone(e.failures), func(err error) bool { return err == nil })
}

// send sends an epoch to each partition that has not failed, and notes the answers.
func (e *epochs) send(ctx context.Context, epoch uint64) {
	_ = e.r.each(ctx, len(e.results), func(ctx context.Context, p ring.PartitionID) error {
		if e.failures[p] == nil && (p != decider || !e.decided) {
			e.results[p], e.failures[p] = e.r.applySuspend(ctx, p, command.Command{Epoch: epoch})
		}
		return nil // an error would cancel the other partitions
	})
}

// applySuspend has the leader of p apply c as a KindSuspend.
func (r *Restorer) applySuspend(ctx context.Context, p ring.PartitionID, c command.Command) (command.Result, error) {
	c.Kind, c.Level = command.KindSuspend, feature.Suspension
	if c.Switchover != command.NoSwitchover {
		c.Level = feature.Switchovers
	}
	ctx, cancel := context.WithTimeout(ctx, restoreStepTime)
	defer cancel()
	res, err := r.cluster.apply(ctx, p, command.Append(nil, &c))
	if err != nil {
		return res, fmt.Errorf("partition %d: %w", p, err)
	}
	return res, nil
}
