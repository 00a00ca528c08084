package membership

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/internal/keys"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/monitor"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

// forceParameter has JoinerConfig.ForceReplace in the query of a request to join, at every level: released builds refuse a body with
// unknown fields.
const forceParameter = "force_replace"

// requireReplicaChanges returns ErrUpgradePending below feature.ReplicaChanges.
func (u *Upgrades) requireReplicaChanges(ctx context.Context) error {
	stored, _, err := u.state.readUpgrade(ctx) // this node may not have adopted a level that has just risen
	if err == nil && max(stored.Level, u.peers.ClusterLevel()) < feature.ReplicaChanges {
		return keys.ErrUpgradePending
	}
	return router.ReadError(err)
}

// unreportedMoves asks the leaders of partitions of which the monitor has no report whether they match the placement of s. These leaders
// run a build without router.NumberReport, which no level announces, or were not elected yet.
func (g *Groups) unreportedMoves(ctx context.Context, s *meta.State, partitions []ring.PartitionID) (moves []monitor.Move, err error) {
	all := make([]worker.Members, len(partitions))
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(maxMembersCalls)
	for i, p := range partitions {
		calls.Go(func() (err error) {
			all[i], err = g.Members(ctx, p)
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		return nil, router.ReadError(err)
	}
	for i, p := range partitions {
		target := s.Placement[p]
		if m := &all[i]; !m.AtTarget || !slices.Equal(m.Target, target) { // its leader may not have heard of the change yet
			moves = append(moves, monitor.Move{Partition: p, From: sortedNames(s, m.Current), To: sortedNames(s, target)})
		}
	}
	return moves, nil
}

func sortedNames(s *meta.State, ids []replica.ID) []string {
	names := s.Names(replica.Nodes(ids))
	slices.Sort(names)
	return slices.Compact(names)
}
