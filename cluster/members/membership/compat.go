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

// forceParameter has JoinerConfig.ForceReplace in the query of a request to join, at every level: builds up to 0.2.0 refuse a body with
// unknown fields.
const forceParameter = "force_replace"

const ()

// unreportedMoves asks the leaders of partitions of which the monitor has no report whether they match the placement of s. These leaders
// run a build without router.NumberReport, which no level announces, or were not elected yet.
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
