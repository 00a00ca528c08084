package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
)

// MaxReplicas is the largest number of replicas of a partition.
const MaxReplicas = 9

// ErrChangeUnderWay is returned for a regroup or a higher number of replicas while replicas move. Nothing was done.
var ErrChangeUnderWay = errors.New("another change is under way")

// SetReplicas changes the number of replicas of every partition, 1 to MaxReplicas, and of the metadata group's voters. It
// returns once that is recorded; Moves says what is left to do. The present number always succeeds. Errors: ErrReplicasRefused,
// ErrChangeUnderWay, ErrNotMember, and those of a write.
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
		next, err := m.startingPoint(ctx, s, replicas).SetReplicas(replicas)
		if err == nil {
			_, err = m.checkReplicaChange(ctx, s, next) // again if the state changes meanwhile
		}
		return next, err
	})
	if err == nil && was != replicas {
		m.proc.Logger.Info("changing the number of replicas", "former_replicas", was, "replicas", replicas)
	}
	return err
}

// startingPoint returns the State from which to place another number of replicas. For a lower number it lacks the replicas that have not
// arrived, or are damaged. So those stay that have the data, and taking back a change that has stalled needs no disk space.
func (m *Members) startingPoint(ctx context.Context, s *meta.State, replicas int) *meta.State {
	if replicas == 0 || replicas >= s.Replicas {
		return s
	}
	c := *s
	c.Placement = slices.Clone(s.Placement)
	for p, reports := range m.monitor.Groups(ctx, s) {
		if int(p) >= len(c.Placement) {
			continue
		}
		g := &reports[0]
		held := slices.DeleteFunc(slices.Clone(c.Placement[p]), func(id replica.ID) bool {
			return !slices.Contains(g.Voters, id.Node()) || slices.Contains(g.Damaged, id.Node())
		})
		if len(held) > 0 {
			c.Placement[p] = held
		}
	}
	return &c
}

// CheckReplicas checks a number of replicas.
func CheckReplicas(replicas int) error {
	if replicas < 1 || replicas > MaxReplicas {
		return fmt.Errorf("%d replicas, must be 1 to %d", replicas, MaxReplicas)
	}
	return nil
}

// checkReplicaChange returns why the cluster cannot go from the State now to next, which has another number of replicas.
func (m *Members) checkReplicaChange(ctx context.Context, now, next *meta.State) (countChange, error) {
	c := countChange{Now: now, Next: next}
	c.Figures = m.monitor.NodeFigures(ctx, now)
	if next.Replicas < now.Replicas { // moves do not forbid that, since it may be what ends them
		moves, _ := m.monitor.Moves(ctx, now)
		c.EndsMoves = len(moves) > 0
		return c, c.Check()
	}
	if err := c.Check(); err != nil {
		return c, err
	}
	moves, err := m.groups.movesTo(ctx, now)
	if err == nil && len(moves) > 0 {
		err = fmt.Errorf(`%w: replicas of %d of %d partitions are moving, and until they have arrived the number can only be lowered. `+
			`"ringkv status --watch" shows the progress`, ErrChangeUnderWay, len(moves), now.Partitions)
	}
	return c, err
}
