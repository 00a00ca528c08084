package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/cluster/internal/replicacount"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/router"
)

// MaxReplicas is the largest number of replicas of a partition.
const MaxReplicas = 9

// ErrChangeUnderWay is returned for a change of the number of replicas while replicas move. Nothing was done.
var ErrChangeUnderWay = errors.New("another change is under way")

// SetReplicas records another number of replicas of every partition, and of the metadata group's voters.
func (m *Members) SetReplicas(ctx context.Context, replicas int) error {
	if err := CheckReplicas(replicas); err != nil {
		return err
	}
	if !m.proc.IsMember() {
		return router.ErrNotMember
	}
	was := replicas
	_, err := m.state.Change(ctx, func(s *meta.State) (*meta.State, error) {
		was = s.Replicas
		next, err := s.SetReplicas(replicas)
		if err == nil {
			_, err = m.checkReplicaChange(ctx, s, next) // again if the state changes meanwhile
		}
		return next, err
	})
	if err == nil && was != replicas {
		m.proc.Logger.Info("changing the number of replicas", "from", was, "to", replicas)
	}
	return err
}

// CheckReplicas checks a number of replicas.
func CheckReplicas(replicas int) error {
	if replicas < 1 || replicas > MaxReplicas {
		return fmt.Errorf("%d replicas, must be 1 to %d", replicas, MaxReplicas)
	}
	return nil
}

// checkReplicaChange returns why the cluster cannot go from the State now to next, which has another number of replicas.
func (m *Members) checkReplicaChange(ctx context.Context, now, next *meta.State) (replicacount.Change, error) {
	c := replicacount.Change{Now: now, Next: next}
	if err := m.upgrades.requireReplicaChanges(ctx); err != nil {
		return c, err
	}
	c.Figures = m.monitor.NodeFigures(ctx, now)
	if err := c.Check(); err != nil {
		return c, err
	}
	moves, err := m.groups.movesTo(ctx, now)
	if err == nil && len(moves) > 0 {
		err = fmt.Errorf(`%w: replicas of %d of %d partitions are moving. Try again when they have arrived; "ringkv status --watch" shows the progress`,
			ErrChangeUnderWay, len(moves), now.Partitions)
	}
	return c, err
}
