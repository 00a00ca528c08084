package cluster

import (
	"context"
	"fmt"

	"github.com/ringkv/ringkv/cluster/internal/replicacount"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/internal/feature"
)

// SetReplicas changes the number of replicas of every partition, 1 to MaxReplicas, and of the metadata group's voters. It returns once
// that is recorded; Moves says what is left to do. The present number always succeeds. Errors: ErrReplicasRefused, ErrChangeUnderWay,
// ErrUpgradePending, ErrNotMember, and those of a write.
func (n *Node) SetReplicas(ctx context.Context, replicas int) error {
	if err := checkReplicas(replicas); err != nil {
		return err
	}
	if !n.isMember() {
		return ErrNotMember
	}
	was := replicas
	_, err := n.clusterState.change(ctx, func(s *meta.State) (*meta.State, error) {
		was = s.Replicas
		next, err := s.SetReplicas(replicas)
		if err == nil {
			_, err = n.groups.checkReplicaChange(ctx, s, next) // again if the state changes meanwhile
		}
		return next, err
	})
	if err == nil && was != replicas {
		n.logger.Info("changing the number of replicas", "from", was, "to", replicas)
	}
	return err
}

func checkReplicas(replicas int) error {
	if replicas < 1 || replicas > MaxReplicas {
		return fmt.Errorf("%d replicas, must be 1 to %d", replicas, MaxReplicas)
	}
	return nil
}

// checkReplicaChange returns why the cluster cannot go from the State now to next, which has another number of replicas.
func (g *groups) checkReplicaChange(ctx context.Context, now, next *meta.State) (replicacount.Change, error) {
	c := replicacount.Change{Now: now, Next: next}
	upgrade, _, err := g.clusterState.readUpgrade(ctx, false) // this node may not have adopted a level that has just risen
	if err != nil {
		return c, router.ReadError(err)
	}
	if max(upgrade.Level, g.peers.ClusterLevel()) < feature.ReplicaChanges {
		return c, ErrUpgradePending
	}
	c.Figures = g.monitor.NodeFigures(ctx, now)
	if err := c.Check(); err != nil {
		return c, err
	}
	moves, err := g.movesTo(ctx, now)
	if err == nil && len(moves) > 0 {
		err = fmt.Errorf(`%w: replicas of %d of %d partitions are moving. Try again when they have arrived; "ringkv status --watch" shows the progress`,
			ErrChangeUnderWay, len(moves), now.Partitions)
	}
	return c, err
}

// warnOfIgnoredSettings logs settings for a new cluster that were given, and differ from those of this node's cluster.
func (n *Node) warnOfIgnoredSettings() {
	given := n.cfg.given
	if given.partitions == 0 && given.replicas == 0 {
		return
	}
	if _, err := n.incarnation.wait(n.ctx); err != nil {
		return // the node stops
	}
	ctx, cancel := context.WithTimeout(n.ctx, changeTimeout)
	defer cancel()
	s, _, err := n.clusterState.read(ctx) // the number may have changed while this node was down
	if err != nil {
		if s = n.router.State(); s == nil || n.ctx.Err() != nil {
			return
		}
	}
	if given.partitions != 0 && given.partitions != s.Partitions {
		n.logger.Warn("--partitions is ignored: the cluster has another number, which cannot be changed", "given", given.partitions, "cluster", s.Partitions)
	}
	if given.replicas != 0 && given.replicas != s.Replicas {
		n.logger.Warn("--replicas is ignored: the cluster has another number; change that with ringkv replicas", "given", given.replicas, "cluster", s.Replicas)
	}
}
