package backups

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

const forceCommand = `"ringkv suspend --undo --force" (DELETE /v1/admin/suspension?force=true)`

// Suspend makes all partitions refuse clients, and returns the ID of the suspension. A cluster that is suspended keeps its ID. Partitions
// without a leader do not hold up the others: an old site that returns in part must stop serving too.
// Errors: ErrRestoring, ErrUnavailable: nothing was done; ErrUnknownOutcome: some partitions may be suspended, and the
// call may be repeated.
func (r *Restorer) Suspend(ctx context.Context) (id string, err error) {
	e, err := r.readEpochs(ctx)
	if err != nil {
		return "", err
	}
	if e.restoring() {
		return "", worker.ErrRestoring
	}
	epoch := e.next(true)
	if err := e.raise(ctx, epoch); err != nil {
		return "", err
	}
	return suspensionID(epoch), nil
}

// Resume ends a suspension, if there is one. The other partitions follow only after partition 0, which refuses if it has recorded a
// successor. With force they all resume, even if partition 0 has a successor or no leader. Errors: as Suspend, and standby.ErrConflict.
func (r *Restorer) Resume(ctx context.Context, force bool) error {
	e, err := r.readEpochs(ctx)
	if err != nil {
		return err
	}
	epoch := e.next(false)
	switch {
	case force && e.results[decider].Successor != "":
		err = e.decide(ctx, command.Command{Epoch: epoch, Switchover: command.SwitchoverForce})
	case force:
	case e.failures[decider] != nil:
		err = fmt.Errorf("%w: %v. Only that partition knows whether a standby has taken over. If it cannot return, and you are sure "+
			"that none has or will, resume the others with %s", router.ErrUnavailable, e.failures[decider], forceCommand)
	default:
		err = e.decide(ctx, command.Command{Epoch: epoch})
	}
	if successor := e.results[decider].Successor; err == nil && successor != "" {
		err = fmt.Errorf(`%w: cluster %s has taken over in a switchover, so both clusters would accept writes. If that switchover was `+
			`interrupted, run "ringkv switchover" again. Only if all nodes of that cluster are stopped for good, use %s`,
			standby.ErrConflict, successor, forceCommand)
	}
	if err != nil {
		return err
	}
	return e.raise(ctx, epoch)
}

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

// suspension returns the ID of the suspension that all views have, or "". With it, the settled views lack no acknowledged write: a
// transaction without a YES in some view can never get that vote.
func (t *taken) suspension() string {
	epoch := t.viewed[decider].Suspension
	if slices.ContainsFunc(t.viewed, func(v viewedPartition) bool { return v.Suspension != epoch }) {
		return ""
	}
	return suspensionID(epoch)
}
