package membership

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/engine"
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

// Upgrades adopts and raises the cluster's feature level.
type Upgrades struct {
	proc       *local.Process
	router     *router.Router
	executor   *executor.Executor
	state      *ClusterState
	peers      *transport.Transport
	duplicates *Duplicates
}

// NewUpgrades returns Upgrades.
func NewUpgrades(p *local.Process, r *router.Router, e *executor.Executor, s *ClusterState, t *transport.Transport, d *Duplicates) *Upgrades {
	return &Upgrades{p, r, e, s, t, d}
}

// Adopt adopts a feature level that another member has.
func (u *Upgrades) Adopt(level feature.Level) error {
	if level > feature.Newest {
		err := &worker.NewerClusterError{Level: level}
		if !u.duplicates.Quarantined() { // a quarantined node names no cluster: the level may be that of another one
			u.proc.Fail(err)
		}
		return err
	}
	if !u.proc.IsMember() {
		return router.ErrNotMember
	}
	ctx, cancel := context.WithTimeout(u.proc.Context(), adoptTimeout)
	defer cancel()
	refused, err := executor.Ask(ctx, u.executor, func(w *worker.Worker) error { return w.Raise(level) })
	return errors.Join(err, refused)
}

// Status returns the feature level and the members' builds as this node has applied them.
func (u *Upgrades) Status(ctx context.Context) (Upgrade, error) {
	s := u.router.State()
	if s == nil {
		return Upgrade{}, router.ErrNotMember
	}
	stored, _, err := decodeUpgrade(u.state.store.GetMetaLocal(ctx, meta.UpgradeKey))
	if err != nil {
		return Upgrade{}, router.ReadError(err)
	}
	stored = u.withAdopted(stored)
	out := Upgrade{Upgrade: *stored, Least: stored.WaitsFor(s)}
	if stored.Next != 0 {
		wait, err := u.state.store.GetMetaLocal(ctx, meta.UpgradeWaitKey)
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			return Upgrade{}, router.ReadError(err)
		}
		out.Wait = wait.TTL
	}
	return out, nil
}

// withAdopted returns stored with the level that this node has adopted, if that is higher. The founders of a cluster adopt its first level
// before the metadata group stores it, which happens with the first build that is recorded.
func (u *Upgrades) withAdopted(stored *meta.Upgrade) *meta.Upgrade {
	return withLevel(stored, u.peers.ClusterLevel())
}

func withLevel(stored *meta.Upgrade, adopted feature.Level) *meta.Upgrade {
	c := *stored
	c.Level = max(c.Level, adopted)
	return &c
}

// Hold forbids the cluster to raise its feature level, or allows it again. Errors: ErrUnavailable, ErrUnknownOutcome.
func (u *Upgrades) Hold(ctx context.Context, hold bool) error {
	return u.state.changeUpgrade(ctx, func(stored *meta.Upgrade) (*meta.Upgrade, error) {
		if stored.Hold == hold {
			return nil, meta.ErrNoChange
		}
		next := *stored
		next.Hold = hold
		return &next, nil
	})
}

// Finish raises the feature level now. A node is ready shortly before its build is recorded, so Finish waits for that.
// Errors: *meta.OldBuildsError, ErrUnavailable, ErrUnknownOutcome.
func (u *Upgrades) Finish(ctx context.Context) error {
	for deadline := time.Now().Add(recordTimeout); ; {
		err := u.raise(ctx)
		var old *meta.OldBuildsError
		if !errors.As(err, &old) || !old.Unrecorded || time.Now().After(deadline) || !routine.Sleep(ctx, controlInterval/4) {
			return err
		}
	}
}

func (u *Upgrades) raise(ctx context.Context) error {
	return u.state.changeUpgrade(ctx, func(stored *meta.Upgrade) (*meta.Upgrade, error) {
		s, err := u.state.ReadState(ctx)
		if err != nil {
			return nil, err
		}
		return u.withAdopted(stored).Finish(s)
	})
}

// recordBuild stores which build an incarnation of this node runs.
func (u *Upgrades) recordBuild(incarnation uint64, version string) error {
	ctx, cancel := context.WithTimeout(u.proc.Context(), changeTimeout)
	defer cancel()
	build := meta.Build{Node: u.proc.ID(), Incarnation: incarnation, Version: version, Newest: feature.Newest}
	return u.state.sendStart(ctx, startChange{Build: build})
}

// advance raises the feature level step by step. Only the leader of the metadata group calls it; if two nodes believe to be that,
// compare-and-set admits one of them.
func (u *Upgrades) advance(s *meta.State, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(u.proc.Context(), changeTimeout)
	defer cancel()
	stored, version, err := u.state.readUpgrade(ctx)
	if err != nil {
		return err
	}
	waiting := false
	if stored.Next != 0 {
		_, err := u.state.store.GetMeta(ctx, meta.UpgradeWaitKey)
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			return err
		}
		waiting = err == nil
	}
	step, next := u.withAdopted(stored).Advance(s, waiting)
	if step == meta.StepNone {
		return nil
	}
	if step == meta.StepBeginWait {
		timer := keys.Write{Key: []byte(meta.UpgradeWaitKey), Value: []byte{}, TTL: wait}
		if _, err := u.state.store.WriteMeta(ctx, timer); err != nil {
			return err
		}
		u.proc.Logger.Info("all members understand a higher feature level", "feature_level", next.Next, "rises_in", wait)
	}
	_, err = u.state.writeUpgrade(ctx, next, version)
	return err
}
