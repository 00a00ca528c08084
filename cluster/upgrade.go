package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/feature"
)

const (
	adoptTimeout = 1500 * time.Millisecond // less than the ReadTimeout of streams, which wait for it
	// recordTimeout is how long a member may take to record its build after its start, in rounds of its controller.
	recordTimeout = 5 * controlInterval
)

// Upgrade is the cluster's feature level for operators.
type Upgrade struct {
	meta.Upgrade
	Wait  time.Duration // left until the level rises to Next; 0 if the cluster does not wait
	Least []string      // members whose builds prevent a higher level; empty at the newest level that this build understands
}

// upgrades adopts and raises the cluster's feature level.
type upgrades struct {
	*localNode
	router       *router.Router
	executor     *executor.Executor
	clusterState *clusterState
	duplicates   *duplicates
}

// adopt adopts a feature level that another member has.
func (u *upgrades) adopt(level feature.Level) error {
	if level > feature.Newest {
		err := &worker.NewerClusterError{Level: level}
		if !u.duplicates.quarantined() { // a quarantined node names no cluster: the level may be that of another one
			u.fail(err)
		}
		return err
	}
	if !u.isMember() {
		return ErrNotMember
	}
	ctx, cancel := context.WithTimeout(u.ctx, adoptTimeout)
	defer cancel()
	refused, err := executor.Ask(ctx, u.executor, func(w *worker.Worker) error { return w.Raise(level) })
	return errors.Join(err, refused)
}

func (u *upgrades) status(ctx context.Context) (Upgrade, error) {
	s := u.router.State()
	if s == nil {
		return Upgrade{}, ErrNotMember
	}
	stored, _, err := u.clusterState.readUpgrade(ctx, true)
	if err != nil {
		return Upgrade{}, router.ReadError(err)
	}
	out := Upgrade{Upgrade: *stored}
	if stored.Next != 0 {
		wait, err := u.clusterState.getUpgradeKey(ctx, meta.UpgradeWaitKey, true)
		if err != nil && !errors.Is(err, ErrNotFound) {
			return Upgrade{}, router.ReadError(err)
		}
		out.Wait = wait.TTL
	}
	out.Least = stored.WaitsFor(s)
	return out, nil
}

func (u *upgrades) hold(ctx context.Context, hold bool) error {
	return u.clusterState.changeUpgrade(ctx, func(stored *meta.Upgrade) (*meta.Upgrade, error) {
		if stored.Hold == hold {
			return nil, meta.ErrNoChange
		}
		next := *stored
		next.Hold = hold
		return &next, nil
	})
}

// finish raises the feature level now. A node is ready shortly before its build is recorded, so finish waits for that.
func (u *upgrades) finish(ctx context.Context) error {
	for deadline := time.Now().Add(recordTimeout); ; {
		err := u.raise(ctx)
		var old *meta.OldBuildsError
		if !errors.As(err, &old) || !old.Unrecorded || time.Now().After(deadline) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(controlInterval / 4):
		}
	}
}

func (u *upgrades) raise(ctx context.Context) error {
	return u.clusterState.changeUpgrade(ctx, func(stored *meta.Upgrade) (*meta.Upgrade, error) {
		s, _, err := u.clusterState.read(ctx)
		if err != nil {
			return nil, err
		}
		return stored.Finish(s)
	})
}

// recordBuild stores which build an incarnation of this node runs.
func (u *upgrades) recordBuild(incarnation uint64) error {
	ctx, cancel := context.WithTimeout(u.ctx, changeTimeout)
	defer cancel()
	build := meta.Build{Node: u.self(), Incarnation: incarnation, Version: u.cfg.Version, Newest: feature.Newest}
	return u.clusterState.changeUpgrade(ctx, func(stored *meta.Upgrade) (*meta.Upgrade, error) { return stored.Record(build) })
}

// advance raises the feature level step by step. Only the leader of the metadata group calls it; if two nodes believe to be that,
// compare-and-set admits one of them.
func (u *upgrades) advance(s *meta.State) error {
	ctx, cancel := context.WithTimeout(u.ctx, changeTimeout)
	defer cancel()
	stored, version, err := u.clusterState.readUpgrade(ctx, false)
	if err != nil {
		return err
	}
	waiting := false
	if stored.Next != 0 {
		_, err := u.clusterState.getUpgradeKey(ctx, meta.UpgradeWaitKey, false)
		if err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
		waiting = err == nil
	}
	step, next := stored.Advance(s, waiting)
	if step == meta.StepNone {
		return nil
	}
	if step == meta.StepBeginWait {
		wait := Write{Key: []byte(meta.UpgradeWaitKey), Value: []byte{}, TTL: u.cfg.UpgradeWait}
		if _, err := u.clusterState.store.WriteMeta(ctx, wait); err != nil {
			return err
		}
		u.logger.Info("all members understand a higher feature level", "level", next.Next, "rises_in", u.cfg.UpgradeWait)
	}
	_, err = u.clusterState.writeUpgrade(ctx, next, version)
	return err
}
