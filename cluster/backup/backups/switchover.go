package backups

import (
	"context"
	"fmt"
	"strconv"

	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// checkSwitchovers returns why this node cannot take a step of a switchover, or nil.
func (r *Restorer) checkSwitchovers() error {
	if _, err := r.partitions(); err != nil {
		return err
	}
	if r.cfg.Level() < feature.Switchovers {
		return keys.ErrUpgradePending
	}
	return nil
}

// Switchover returns the state of a switchover from this cluster, as partition 0 has it. Errors: ErrUnavailable, keys.ErrUpgradePending.
func (r *Restorer) Switchover(ctx context.Context) (standby.Switchover, error) {
	if err := r.checkSwitchovers(); err != nil {
		return standby.Switchover{}, err
	}
	res, err := r.applySuspend(ctx, decider, command.Command{})
	if err != nil {
		return standby.Switchover{}, fmt.Errorf("%w: %v", router.ErrUnavailable, err) // %v: a read of the epoch has no outcome
	}
	return switchoverOf(res), nil
}

func switchoverOf(res command.Result) standby.Switchover {
	return standby.Switchover{Suspension: suspensionID(uint64(res.Version)), Successor: res.Successor}
}

// BeginSwitchover suspends the cluster, beginning with partition 0. Unlike Suspend, it does nothing unless all partitions answer, because
// the switchover could not finish. Once a successor is recorded, it changes nothing, and needs only partition 0.
// Errors: as Suspend, standby.ErrConflict, and keys.ErrUpgradePending.
func (r *Restorer) BeginSwitchover(ctx context.Context) (standby.Switchover, error) {
	if err := r.checkSwitchovers(); err != nil {
		return standby.Switchover{}, err
	}
	e, err := r.readEpochs(ctx)
	if err != nil {
		return standby.Switchover{}, err
	}
	state := switchoverOf(e.results[decider])
	switch failed := e.failed(); {
	case state.Successor != "" && e.deciderLags():
		return standby.Switchover{}, fmt.Errorf("%w: the cluster was resumed by force while partition 0 had no leader, so it may have "+
			"newer writes than cluster %s. Resume that partition too with %s", standby.ErrConflict, state.Successor, forceCommand)
	case state.Successor != "":
		return state, nil
	case len(failed) > 0:
		return standby.Switchover{}, fmt.Errorf("%w: %v", router.ErrUnavailable, failed[0])
	case e.restoring():
		return standby.Switchover{}, worker.ErrRestoring
	}
	epoch := e.next(true)
	step, err := e.firstStep(ctx)
	if err != nil {
		return standby.Switchover{}, err
	}
	if err := e.decide(ctx, command.Command{Epoch: epoch, Switchover: step}); err != nil {
		return standby.Switchover{}, err
	}
	if err := e.raise(ctx, epoch); err != nil {
		return standby.Switchover{}, err
	}
	return switchoverOf(e.results[decider]), nil
}

// deciderLags reports whether another partition has a higher epoch than partition 0.
func (e *epochs) deciderLags() bool { return uint64(e.results[decider].Version) < e.highest() }

// firstStep returns the step with which a switchover suspends partition 0. Only an operator suspends other partitions before that one, and
// such a suspension must not become cancelable.
func (e *epochs) firstStep(ctx context.Context) (command.SwitchoverStep, error) {
	if !e.deciderLags() || !layout.Suspends(e.highest()) {
		return command.SwitchoverBegin, nil
	}
	err := e.decide(ctx, command.Command{}) // reads it again: another switchover may have begun while the others answered
	if err != nil || e.deciderLags() {
		return command.NoSwitchover, err
	}
	return command.SwitchoverBegin, nil
}

// RecordSuccessor stores the one cluster that may take over in a suspension. No partition resumes before partition 0, except by force.
// So if the record is accepted, a restore point with the suspension's ID has every acknowledged write.
// Errors: standby.ErrConflict, keys.ErrUpgradePending, and those of a write.
func (r *Restorer) RecordSuccessor(ctx context.Context, want standby.Switchover) (standby.Switchover, error) {
	if err := r.checkSwitchovers(); err != nil {
		return standby.Switchover{}, err
	}
	epoch, _ := strconv.ParseUint(want.Suspension, 10, 64) // no suspension has the epoch 0
	res, err := r.applySuspend(ctx, decider, command.Command{Epoch: epoch, Switchover: command.SwitchoverRecord, Successor: want.Successor})
	switch got := switchoverOf(res); {
	case err != nil:
		return standby.Switchover{}, router.WriteError(err)
	case got == want:
		return got, nil
	case got.Successor != "" && got.Successor != want.Successor:
		return got, fmt.Errorf("%w: another switchover has chosen cluster %s", standby.ErrConflict, got.Successor)
	default:
		return got, fmt.Errorf("%w: the cluster is not in suspension %s, so it may have newer writes", standby.ErrConflict, want.Suspension)
	}
}

// CancelSwitchover ends a suspension that BeginSwitchover has begun, unless it has a successor. It returns the state afterwards.
// Errors: as BeginSwitchover.
func (r *Restorer) CancelSwitchover(ctx context.Context) (standby.Switchover, error) {
	if err := r.checkSwitchovers(); err != nil {
		return standby.Switchover{}, err
	}
	e, err := r.readEpochs(ctx)
	if err != nil {
		return standby.Switchover{}, err
	}
	if err := e.failures[decider]; err != nil {
		return standby.Switchover{}, fmt.Errorf("%w: %v", router.ErrUnavailable, err)
	}
	epoch := nextEpoch(r.cluster.id(), uint64(e.results[decider].Version), false)
	if err := e.decide(ctx, command.Command{Epoch: epoch, Switchover: command.SwitchoverCancel}); err != nil {
		return standby.Switchover{}, err
	}
	epoch = uint64(e.results[decider].Version)
	if layout.Suspends(epoch) {
		return switchoverOf(e.results[decider]), nil
	}
	return standby.Switchover{}, e.raise(ctx, epoch) // this also completes a resume that was interrupted
}
