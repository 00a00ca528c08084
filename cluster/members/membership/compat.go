package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/status/monitor"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

// forceParameter has JoinerConfig.ForceReplace in the query of a request to join, at every level: builds up to 0.2.0 refuse a body with
// unknown fields.
const forceParameter = "force_replace"

const (
	// foundersTimeout is how long RaiseToFounders waits for a founder. After that the level rises as in any upgrade.
	foundersTimeout = time.Minute
	foundersPoll    = 20 * time.Millisecond
)

// RaiseToFounders raises the level of a cluster that this node has just formed to the highest one that all founders understand. It is for
// a first State without a FirstLevel: builds up to 0.3.0 name their level only when a stream opens.
func (u *Upgrades) RaiseToFounders(first *meta.State) {
	ctx, cancel := context.WithTimeout(u.proc.Context(), foundersTimeout)
	defer cancel()
	for routine.Sleep(ctx, foundersPoll) {
		level := levelOfFounders(first, u.router.State(), u.proc.ID(), u.peers.Level)
		if level == 0 {
			continue
		}
		err := u.state.changeUpgrade(ctx, func(stored *meta.Upgrade) (*meta.Upgrade, error) {
			if stored.Hold || stored.Level >= level {
				return nil, meta.ErrNoChange
			}
			next := *stored
			next.Level, next.Next = level, 0
			return &next, nil
		})
		if err == nil {
			return
		}
	}
}

// levelOfFounders returns the lowest level among the members of first, 0 while one has had no stream. Members of now that have joined
// meanwhile are not waited for. But they count if their level is known, since a higher one would shut them out.
func levelOfFounders(first, now *meta.State, self ring.NodeID, levelOf func(ring.NodeID) feature.Level) feature.Level {
	if now == nil {
		return 0
	}
	lowest := feature.Newest
	for _, n := range now.Present() {
		_, founder := first.Node(n.ID)
		if level := levelOf(n.ID); n.ID != self && (founder || level > 0) {
			lowest = min(lowest, level)
		}
	}
	return lowest
}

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

// askForEach is askLeader for a node below feature.GroupQueries.
func (g *Groups) askForEach(ctx context.Context, share router.Share) map[ring.PartitionID]worker.Members {
	led := make(map[ring.PartitionID]worker.Members)
	var mu sync.Mutex // guards led
	var calls errgroup.Group
	calls.SetLimit(maxMembersCalls)
	for _, p := range share.Partitions {
		calls.Go(func() error {
			m, err := router.CallNode(ctx, g.router, share.Node, &g.method, p, struct{}{})
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				led[p] = m
			}
			return err
		})
	}
	_ = calls.Wait() // a group whose call has failed is missing
	return led
}

func sortedNames(s *meta.State, ids []replica.ID) []string {
	names := s.Names(replica.Nodes(ids))
	slices.Sort(names)
	return slices.Compact(names)
}
