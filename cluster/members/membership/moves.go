package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/status/monitor"
	"github.com/ringkv/ringkv/ring"
)

// movesTo returns the partitions whose groups do not match the placement of s.
func (g *Groups) movesTo(ctx context.Context, s *meta.State) ([]monitor.Move, error) {
	moves, unknown := g.monitor.Moves(ctx, s)
	more, err := g.unreportedMoves(ctx, s, unknown)
	if err != nil {
		return nil, err
	}
	moves = append(moves, more...)
	slices.SortFunc(moves, func(a, b monitor.Move) int { return int(a.Partition) - int(b.Partition) })
	return moves, nil
}

// unreportedMoves asks the leaders of partitions of which the monitor has no report whether they match the placement of s. These leaders
// have not answered the monitor in time, or were not elected yet.
func (g *Groups) unreportedMoves(ctx context.Context, s *meta.State, partitions []ring.PartitionID) (moves []monitor.Move, err error) {
	all, missing := g.awaitMembers(ctx, partitions)
	if len(missing) > 0 {
		unanswered := fmt.Errorf("%w: no answer for %s", router.ErrNoLeader, groupNames(missing))
		return nil, router.ReadError(cmp.Or(g.router.CheckMajority(time.Time{}, missing), unanswered))
	}
	for _, p := range partitions {
		target := s.Placement[p]
		if m := all[p]; !m.AtTarget || !slices.Equal(m.Target, target) { // its leader may not have heard of the change yet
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
