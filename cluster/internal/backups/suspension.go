package backups

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/internal/keys"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// Suspend makes all partitions refuse clients, and returns the ID of the suspension. A cluster that is suspended keeps its ID.
// Errors: ErrUpgradePending, ErrRestoring, ErrUnavailable: nothing was done; ErrUnknownOutcome: some partitions may be suspended, and the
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
	s := r.cfg.Router.State()
	if s == nil {
		return 0, router.ErrNotMember
	}
	if r.awaitLevel(ctx) != nil || r.cfg.Level() < feature.Suspension {
		return 0, keys.ErrUpgradePending
	}
	all := make([]ring.PartitionID, s.Partitions)
	for p := range all {
		all[p] = ring.PartitionID(p)
	}
	before := r.raiseEpochs(ctx, all, 0)
	switch {
	case len(before.answered) == 0:
		return 0, fmt.Errorf("%w: %v", router.ErrUnavailable, before.failure) // %v: a read of the epoch has no outcome
	case suspended && before.restoring:
		return 0, worker.ErrRestoring
	}
	epoch := nextEpoch(s.ClusterID, before.highest, suspended)
	after := r.raiseEpochs(ctx, before.answered, epoch)
	switch missing := len(all) - len(after.answered); {
	case missing > 0:
		return 0, fmt.Errorf("%w: %d of %d partitions have not confirmed the change, so retry it: %v",
			router.ErrUnknownOutcome, missing, len(all), cmp.Or(after.failure, before.failure))
	case after.highest > epoch:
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

// epochs is what partitions have answered to a KindSuspend.
type epochs struct {
	answered  []ring.PartitionID
	highest   uint64
	restoring bool
	failure   error // of the first partition that has not answered
}

func (r *Restorer) raiseEpochs(ctx context.Context, partitions []ring.PartitionID, epoch uint64) (e epochs) {
	cmd := command.Append(nil, &command.Command{Kind: command.KindSuspend, Level: feature.Suspension, Epoch: epoch})
	results, errs := make([]command.Result, len(partitions)), make([]error, len(partitions))
	var g errgroup.Group
	g.SetLimit(maxSteps)
	for i, p := range partitions {
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, restoreStepTime)
			defer cancel()
			results[i], errs[i] = r.cluster.apply(ctx, p, cmd)
			return nil
		})
	}
	_ = g.Wait() // errs has the errors
	for i, p := range partitions {
		if errs[i] != nil {
			e.failure = cmp.Or(e.failure, fmt.Errorf("partition %d: %w", p, errs[i]))
			continue
		}
		e.answered = append(e.answered, p)
		e.highest = max(e.highest, uint64(results[i].Version))
		e.restoring = e.restoring || results[i].Count&command.RestoreLoading != 0
	}
	return e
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
