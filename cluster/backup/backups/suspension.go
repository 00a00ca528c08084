package backups

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// Suspend makes all partitions refuse clients, and returns the ID of the suspension. A cluster that is suspended keeps its ID.
// Errors: ErrRestoring, ErrUnavailable: nothing was done; ErrUnknownOutcome: some partitions may be suspended, and the
// call may be repeated.
func (r *Restorer) Suspend(ctx context.Context) (id string, err error) {
	epoch, err := r.setSuspended(ctx, true)
	return suspensionID(epoch), err
}

// Resume ends a suspension, if there is one. Errors: as Suspend.
func (r *Restorer) Resume(ctx context.Context) error {
	_, err := r.setSuspended(ctx, false)
	return err
}

// setSuspended brings all partitions to the first epoch that is at least the highest of them, and says what the caller wants. Partitions
// without a leader do not hold up the others: an old site that returns in part must stop serving too.
func (r *Restorer) setSuspended(ctx context.Context, suspended bool) (uint64, error) {
	partitions, err := r.partitions()
	if err != nil {
		return 0, err
	}
	failures := make([]error, partitions)
	highest, restoring := r.raiseEpochs(ctx, 0, failures)
	switch {
	case !slices.Contains(failures, nil):
		return 0, fmt.Errorf("%w: %v", router.ErrUnavailable, failures[0]) // %v: a read of the epoch has no outcome
	case suspended && restoring:
		return 0, worker.ErrRestoring
	}
	epoch := nextEpoch(r.cluster.id(), highest, suspended)
	highest, _ = r.raiseEpochs(ctx, epoch, failures)
	failures = slices.DeleteFunc(failures, func(err error) bool { return err == nil })
	switch {
	case len(failures) > 0:
		return 0, fmt.Errorf("%w: %d of %d partitions have not confirmed the change, so retry it: %v",
			router.ErrUnknownOutcome, len(failures), partitions, failures[0])
	case highest > epoch:
		return 0, fmt.Errorf("%w: another request has suspended or resumed the cluster meanwhile", router.ErrUnknownOutcome)
	}
	return epoch, nil
}

// nextEpoch returns the epoch that follows highest, or highest if that says the same. A suspension skips a number of epochs that depends on
// the cluster. So no other cluster has its ID, and two requests at the same time choose the same one.
func nextEpoch(cluster string, highest uint64, suspended bool) uint64 {
	switch {
	case layout.Suspends(highest) == suspended:
		return highest
	case !suspended:
		return highest + 1
	}
	sum := sha256.Sum256(binary.AppendUvarint([]byte(cluster), highest))
	return highest + 1 + 2*uint64(binary.BigEndian.Uint32(sum[:]))
}

// suspensionID returns the ID of the suspension with an epoch, "" if the epoch is none of a suspension.
func suspensionID(epoch uint64) string {
	if !layout.Suspends(epoch) {
		return ""
	}
	return strconv.FormatUint(epoch, 10)
}

// raiseEpochs sends an epoch to each partition that has no error in failures, and notes new errors there. It returns the highest epoch
// among the answers, and whether one is of a partition that is being restored.
func (r *Restorer) raiseEpochs(ctx context.Context, epoch uint64, failures []error) (highest uint64, restoring bool) {
	cmd := command.Append(nil, &command.Command{Kind: command.KindSuspend, Level: feature.Suspension, Epoch: epoch})
	results := make([]command.Result, len(failures))
	_ = r.each(ctx, len(failures), func(ctx context.Context, p ring.PartitionID) (err error) {
		if failures[p] != nil {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, restoreStepTime)
		defer cancel()
		if results[p], err = r.cluster.apply(ctx, p, cmd); err != nil {
			failures[p] = fmt.Errorf("partition %d: %w", p, err)
		}
		return nil // an error would cancel the other partitions
	})
	for _, res := range results {
		highest = max(highest, uint64(res.Version))
		restoring = restoring || res.Count&command.RestoreLoading != 0
	}
	return highest, restoring
}

// suspension returns the ID of the suspension that all views have, or "". With it, the settled views lack no acknowledged write: a
// transaction without a YES in some view can never get that vote.
func (t *taken) suspension() string {
	epoch := t.viewed[decider].Suspension
	if slices.ContainsFunc(t.viewed, func(v viewedPartition) bool { return v.Suspension != epoch }) {
		return ""
	}
	return suspensionID(epoch)
}
