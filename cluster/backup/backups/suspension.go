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
	if force {
		err = e.forgetSuccessor(ctx, epoch)
	} else {
		err = e.resumeDecider(ctx, epoch)
	}
	if err != nil {
		return err
	}
	return e.raise(ctx, epoch)
}

// resumeDecider returns nil if partition 0 has ended its suspension.
func (e *epochs) resumeDecider(ctx context.Context, epoch uint64) error {
	if err := e.failures[decider]; err != nil {
		return fmt.Errorf("%w: %v. Only that partition knows whether a standby has taken over. If it cannot return, and you are sure "+
			"that none has or will, resume the others with %s", router.ErrUnavailable, err, forceCommand)
	}
	if err := e.decide(ctx, command.Command{Epoch: epoch}); err != nil {
		return err
	}
	if successor := e.results[decider].Successor; successor != "" {
		return fmt.Errorf(`%w: cluster %s has taken over in a switchover, so both clusters would accept writes. If that switchover was `+
			`interrupted, run "ringkv switchover" again. Only if all nodes of that cluster are stopped for good, use %s`,
			standby.ErrConflict, successor, forceCommand)
	}
	return nil
}

// forgetSuccessor resumes partition 0 if that has a successor. Otherwise it needs no command of its own, and so no feature level.
func (e *epochs) forgetSuccessor(ctx context.Context, epoch uint64) error {
	if e.results[decider].Successor == "" {
		return nil
	}
	return e.decide(ctx, command.Command{Epoch: epoch, Switchover: command.SwitchoverForce})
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
