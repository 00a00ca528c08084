package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
)

const (
	controlInterval = time.Second
	changeTimeout   = 5 * time.Second // of one change of the cluster state

	// The rounds between two runs of a task.
	upgradeRounds = 2
	gcRounds      = 5
	admitRounds   = 30

	// leaderlessRounds is how many rounds a partition may have no leader before a warning. An election takes less.
	leaderlessRounds = 5
)

// controller does a member's periodic work: it keeps the node's own entry in the cluster state up to date and removes replicas
// that the placement does not have. On the leader of the metadata group it also marks members as down or up, ends the
// membership of removed ones, spreads the group's voters over the zones, and raises the feature level.
type controller struct {
	*localNode
	router       *router.Router
	executor     *executor.Executor
	clusterState *clusterState
	members      *members
	groups       *groups
	joiner       *joiner
	addresses    *addresses
	incarnation  *incarnation
	upgrades     *upgrades

	// Only the goroutine of run uses what follows.
	admitted   bool                      // the node's addresses were confirmed since the last admitRounds
	recorded   uint64                    // incarnation whose build is recorded
	leaderless int                       // rounds in a row in which some partition had no leader
	warned     bool                      // of that
	goneSince  map[ring.NodeID]time.Time // members that are not alive
}

// run works until the node stops.
func (c *controller) run() {
	c.goneSince = make(map[ring.NodeID]time.Time)
	ticker := time.NewTicker(controlInterval)
	defer ticker.Stop()
	for round := 0; ; round++ {
		select {
		case <-c.ctx.Done():
			return
		case <-ticker.C:
		}
		if c.isMember() {
			c.round(round)
		}
	}
}

func (c *controller) round(round int) {
	s := c.router.State()
	if s == nil {
		c.addresses.dialGossiped()
		return
	}
	if round%admitRounds == 0 {
		c.admitted = false
	}
	c.updateEntry(s)
	c.recordBuild()
	c.watchLeaders(s)
	if c.router.Leader(ring.MetaPartition) == c.self() {
		c.watchMembers(s)
		c.spreadMetaVoters(s)
		if round%upgradeRounds == 0 {
			if err := c.upgrades.advance(s); err != nil && c.ctx.Err() == nil {
				c.logger.Debug("look at the builds of the members", "err", err)
			}
		}
	} else {
		clear(c.goneSince) // the metadata group's leader counts
	}
	if round%gcRounds == 0 {
		c.gcReplicas()
	}
	if err := c.gossip.UpdateMeta(); err != nil {
		c.logger.Warn("gossip", "err", err)
	}
}

// updateEntry tells the cluster this node's addresses, that it has all replicas that it was given, and, if it was removed, stops it
// once no group depends on it.
func (c *controller) updateEntry(s *meta.State) {
	me, ok := s.Member(c.identity.Load().UUID)
	if !ok {
		return
	}
	if me.State == meta.Left {
		c.fail(fmt.Errorf("%w: it was removed or replaced; start it with an empty data directory to make it a new node", ErrLeft))
		return
	}
	if !c.admitted && c.incarnation.current() != 0 { // before it has a number, another process may be the right one
		ctx, cancel := context.WithTimeout(c.ctx, changeTimeout)
		defer cancel()
		_, err := c.joiner.admit(ctx, c.joinRequest(), "")
		switch {
		case endsMembership(err):
			c.fail(err)
			return
		case err != nil:
			c.logger.Debug("confirm membership", "err", err)
		}
		c.admitted = err == nil
	}
	if me.State == meta.Joining && c.hasAllReplicas(s) {
		c.logger.Info("this node has all of its replicas", "node", me.Name)
		c.change("activate", func(s *meta.State) (*meta.State, error) { return s.Activate(c.self()) })
	}
	if me.Removing && c.isEmpty() && c.isStillRemoved() {
		c.stopRemoved()
	}
}

// isStillRemoved reports whether the metadata group still has this node marked as removed. An operator may have taken that back since
// this node last applied the cluster's state, for example before it was started again.
func (c *controller) isStillRemoved() bool {
	ctx, cancel := context.WithTimeout(c.ctx, changeTimeout)
	defer cancel()
	s, _, err := c.clusterState.read(ctx)
	if err != nil {
		return false // the next round asks again
	}
	me, ok := s.Member(c.identity.Load().UUID)
	return ok && (me.Removing || me.State == meta.Left)
}

// hasAllReplicas reports whether this node has every replica that it was given, as a voter.
func (c *controller) hasAllReplicas(s *meta.State) bool {
	all, err := executor.Ask(c.ctx, c.executor, func(w *worker.Worker) bool { return w.HasReplicas(s) })
	return err == nil && all
}

// isEmpty reports whether no group depends on a replica of this node.
func (c *controller) isEmpty() bool {
	empty, err := executor.Ask(c.ctx, c.executor, (*worker.Worker).NotNeeded)
	return err == nil && empty
}

// errRemoved is why a node stops that was removed from its cluster.
var errRemoved = errors.New("this node was removed: others have its replicas, and it leaves the cluster")

// stopRemoved stops this removed node. It answers requests until Close.
func (l *localNode) stopRemoved() {
	if l.doneCtx.Err() != nil {
		return
	}
	l.logger.Info(errRemoved.Error())
	l.cancelDone(errRemoved)
}

func (c *controller) recordBuild() {
	incarnation := c.incarnation.current()
	if incarnation == 0 || incarnation == c.recorded {
		return
	}
	if err := c.upgrades.recordBuild(incarnation); err != nil {
		c.logger.Debug("record the build of this node", "err", err)
		return
	}
	c.recorded = incarnation
}

func (c *controller) change(what string, fn func(*meta.State) (*meta.State, error)) {
	ctx, cancel := context.WithTimeout(c.ctx, changeTimeout)
	defer cancel()
	if _, err := c.clusterState.change(ctx, fn); err != nil && c.ctx.Err() == nil {
		c.logger.Warn("change cluster state", "change", what, "err", err)
	}
}

// watchLeaders logs when partitions have had no leader for some rounds, which means no majority, and when all have one again.
func (c *controller) watchLeaders(s *meta.State) {
	missing := c.router.Leaderless(s)
	switch {
	case missing == 0 && c.warned:
		c.logger.Info("all partitions have a leader again")
		c.leaderless, c.warned = 0, false
	case missing == 0:
		c.leaderless = 0
	default:
		if c.leaderless++; c.leaderless >= leaderlessRounds && !c.warned {
			c.warned = true
			c.logger.Warn("partitions without a leader: too few of their nodes are reachable; they serve only stale reads",
				"partitions", missing, "of", s.Partitions)
		}
	}
}

// watchMembers marks members as down that are gone for longer than DeadAfter, so that their replicas are placed elsewhere, and
// as up when they are back. It ends the membership of removed ones.
func (c *controller) watchMembers(s *meta.State) {
	for _, m := range s.Present() {
		if c.members.alive(m.ID) {
			delete(c.goneSince, m.ID)
			if m.Down {
				c.setDown(m, false)
			}
			continue
		}
		if m.Removing {
			c.finishRemove(s, m)
			continue
		}
		since, known := c.goneSince[m.ID]
		if !known {
			c.goneSince[m.ID] = time.Now()
			continue
		}
		if !m.Down && time.Since(since) > c.cfg.DeadAfter {
			c.setDown(m, true)
		}
	}
}

func (c *controller) setDown(m meta.Node, down bool) {
	if down {
		c.logger.Info("node counts as dead: its replicas move to other nodes if enough are up", "node", m.Name)
	} else {
		c.logger.Info("node is back: it gets replicas again", "node", m.Name)
	}
	c.change("rebalance replicas", func(s *meta.State) (*meta.State, error) { return s.SetDown(m.ID, down) })
}

// spreadMetaVoters corrects voters of the metadata group that a released build has chosen.
func (c *controller) spreadMetaVoters(s *meta.State) {
	if _, err := s.SpreadMetaVoters(); err == nil {
		c.logger.Info("spreading the voters of the metadata group over the zones")
		c.change("spread metadata voters", (*meta.State).SpreadMetaVoters)
	}
}

// finishRemove ends the membership of a node that was removed and has stopped, once no partition has a replica on it and
// it has no vote in the metadata group. So a dead node that a group still needs stays a member, and can come back.
func (c *controller) finishRemove(s *meta.State, m meta.Node) {
	ctx, cancel := context.WithTimeout(c.ctx, changeTimeout)
	defer cancel()
	if c.mayVoteOnMetadata(ctx, m.ID) {
		return
	}
	for p := range s.Placement {
		members, err := c.groups.members(ctx, ring.PartitionID(p))
		if err != nil || members.HasNode(m.ID) {
			return // the next round asks again
		}
	}
	c.logger.Info("node has left", "node", m.Name)
	c.change("remove node", func(s *meta.State) (*meta.State, error) { return s.Leave(m.ID) })
}

// mayVoteOnMetadata reports false if this node leads the metadata group, and id has no vote there. The group's replica on id says
// nothing: every member has one.
func (c *controller) mayVoteOnMetadata(ctx context.Context, id ring.NodeID) bool {
	groups, err := executor.Ask(ctx, c.executor, (*worker.Worker).GroupMembers)
	return err != nil || !slices.ContainsFunc(groups, func(g worker.GroupMembers) bool {
		return g.Partition == ring.MetaPartition && g.Leads && !votes(&g, id)
	})
}

// gcReplicas destroys replicas of this node that the placement does not have, each only after the leader of its group has
// confirmed that the group does not need it. Replica IDs are never reused, so that answer stays true.
func (c *controller) gcReplicas() {
	candidates, err := executor.Ask(c.ctx, c.executor, (*worker.Worker).GCCandidates)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, changeTimeout) // for all of them: the next run does the rest
	defer cancel()
	for _, r := range candidates {
		members, err := c.groups.members(ctx, r.Partition)
		if err != nil {
			c.logger.Debug("ask for a group's members", "partition", r.Partition, "err", err)
			continue
		}
		if members.Has(r.Replica) {
			continue
		}
		c.executor.Do(func(w *worker.Worker) {
			if err := w.DestroyReplica(r.Partition, r.Replica); err != nil {
				c.fail(err)
			}
		})
	}
}
