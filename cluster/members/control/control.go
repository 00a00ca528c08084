// Package control has a member's periodic work on the placement. Every member activates itself, stops once it is removed, and destroys
// replicas that the placement does not have. The leader of the metadata group also marks members as down or up, ends the membership of
// removed ones, and spreads the group's voters over the zones.
//
// The simulator runs this package, so it follows the rules of package sched.
package control

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
)

// ChangeTimeout limits one change of the cluster state.
const ChangeTimeout = 5 * time.Second

// gcRounds is the number of rounds between two searches for replicas to destroy.
const gcRounds = 5

// removalWarnAfter is how long a removal may wait for the answer of a leader before a warning.
const removalWarnAfter = 30 * time.Second

// Node is the member on which a Controller runs.
type Node interface {
	UUID() string
	// LeadsMeta reports whether the node believes to lead the metadata group.
	LeadsMeta() bool
	Alive(ring.NodeID) bool
	// ReadState reads the cluster state from the metadata group.
	ReadState(context.Context) (*meta.State, error)
	// ChangeState changes the cluster state by compare-and-set.
	ChangeState(context.Context, func(*meta.State) (*meta.State, error)) error
	// Members asks the leaders of groups which replicas these have. Groups whose leaders do not answer in time are missing.
	Members(context.Context, []ring.PartitionID) map[ring.PartitionID]worker.Members
	// Lost returns those among the partitions that can never elect a leader again, even if a dead member returns.
	Lost(ctx context.Context, s *meta.State, dead ring.NodeID, partitions []ring.PartitionID) []ring.PartitionID
	// OnWorker runs fn on the worker's goroutine and waits for it. After an error fn may run later, or never.
	OnWorker(ctx context.Context, fn func(*worker.Worker)) error
	// DestroyReplica deletes a replica of this node, without waiting.
	DestroyReplica(worker.GCCandidate)
	// StopRemoved stops the node in order, Fail with an error.
	StopRemoved()
	Fail(error)
}

// Controller does the work of one process. It must be used by one goroutine.
type Controller struct {
	Node      Node
	Scheduler sched.Scheduler
	Logger    *slog.Logger
	DeadAfter time.Duration // how long a member may be gone before its replicas are placed elsewhere

	rounds    int
	goneSince map[ring.NodeID]time.Time // members that are not alive
	removals  map[ring.NodeID]*removal  // removed members that are not alive
}

// removal is the progress of FinishRemove for one member. It is void once the member runs, or the cluster state changes.
type removal struct {
	epoch       uint32
	open        []ring.PartitionID // that may still have a replica on the member
	silentSince time.Time          // since when the leader of one of them has not answered
	warned      bool
}

// Round does what is due. s is the newest state that the node has applied.
func (c *Controller) Round(ctx context.Context, s *meta.State) {
	c.updateEntry(ctx, s)
	if c.Node.LeadsMeta() {
		c.watchMembers(ctx, s)
		c.spreadMetaVoters(ctx, s)
	} else {
		clear(c.goneSince) // the metadata group's leader counts
		clear(c.removals)
	}
	if c.rounds%gcRounds == 0 {
		c.gcReplicas(ctx)
	}
	c.rounds++
}

// ask returns the result of fn, which runs on the worker's goroutine. It returns the zero value if the node stops.
func ask[T any](ctx context.Context, n Node, fn func(*worker.Worker) T) (none T) {
	var result T
	if n.OnWorker(ctx, func(w *worker.Worker) { result = fn(w) }) != nil {
		return none
	}
	return result
}

// updateEntry tells the cluster that this node has all replicas that it was given, and, if it was removed, stops it once no group
// depends on it.
func (c *Controller) updateEntry(ctx context.Context, s *meta.State) {
	me, ok := s.Member(c.Node.UUID())
	if !ok {
		return
	}
	if me.State == meta.Left {
		c.Node.Fail(fmt.Errorf("%w: it was removed or replaced; start it with an empty data directory to make it a new node", meta.ErrLeft))
		return
	}
	if me.State == meta.Joining && ask(ctx, c.Node, func(w *worker.Worker) bool { return w.HasReplicas(s) }) {
		c.Logger.Info("this node has all of its replicas", "node", me.Name)
		c.change(ctx, "activate", func(s *meta.State) (*meta.State, error) { return s.Activate(me.ID) })
	}
	if me.Removing && ask(ctx, c.Node, (*worker.Worker).NotNeeded) && c.isStillRemoved(ctx) {
		c.Node.StopRemoved()
	}
}

// isStillRemoved reports whether the metadata group still has this node marked as removed. An operator may have taken that back since
// this node last applied the cluster's state, for example before it was started again.
func (c *Controller) isStillRemoved(ctx context.Context) bool {
	ctx, cancel := sched.WithTimeout(ctx, c.Scheduler, ChangeTimeout)
	defer cancel()
	s, err := c.Node.ReadState(ctx)
	if err != nil {
		return false // the next round asks again
	}
	me, ok := s.Member(c.Node.UUID())
	return ok && (me.Removing || me.State == meta.Left)
}

func (c *Controller) change(ctx context.Context, what string, fn func(*meta.State) (*meta.State, error)) {
	limited, cancel := sched.WithTimeout(ctx, c.Scheduler, ChangeTimeout)
	defer cancel()
	if err := c.Node.ChangeState(limited, fn); err != nil && ctx.Err() == nil {
		c.Logger.Warn("change cluster state", "change", what, "err", err)
	}
}

// watchMembers marks members as down that are gone for longer than DeadAfter, so that their replicas are placed elsewhere, and
// as up when they are back. It ends the membership of removed ones.
func (c *Controller) watchMembers(ctx context.Context, s *meta.State) {
	if c.goneSince == nil {
		c.goneSince = make(map[ring.NodeID]time.Time)
	}
	for _, m := range s.Present() {
		if c.Node.Alive(m.ID) {
			delete(c.goneSince, m.ID)
			delete(c.removals, m.ID)
			if m.Down {
				c.setDown(ctx, m, false)
			}
			continue
		}
		if _, known := c.goneSince[m.ID]; !known {
			c.goneSince[m.ID] = c.Scheduler.Now()
		}
		switch {
		case !m.Down && c.Scheduler.Now().Sub(c.goneSince[m.ID]) > c.DeadAfter: // a removed member too: see replica.Target.Down
			c.setDown(ctx, m, true)
		case m.Removing:
			c.FinishRemove(ctx, s, m)
		}
	}
}

func (c *Controller) setDown(ctx context.Context, m meta.Node, down bool) {
	if down {
		c.Logger.Info("node counts as dead: its replicas move to other nodes if enough are up", "node", m.Name)
	} else {
		c.Logger.Info("node is back: it gets replicas again", "node", m.Name)
	}
	c.change(ctx, "rebalance replicas", func(s *meta.State) (*meta.State, error) { return s.SetDown(m.ID, down) })
}

// FinishRemove ends the membership of a node that was removed and has stopped, once no partition has a replica on it and
// it has no vote in the metadata group. So a dead node that a group still needs stays a member, and can come back.
func (c *Controller) FinishRemove(ctx context.Context, s *meta.State, m meta.Node) {
	limited, cancel := sched.WithTimeout(ctx, c.Scheduler, ChangeTimeout)
	defer cancel()
	if c.mayVoteOnMetadata(limited, m.ID) {
		return
	}
	r := c.removalOf(s, m.ID)
	var silent []ring.PartitionID
	found := c.Node.Members(limited, r.open)
	r.open = slices.DeleteFunc(r.open, func(p ring.PartitionID) bool {
		members, answered := found[p]
		if !answered {
			silent = append(silent, p)
		}
		return answered && !members.HasNode(m.ID)
	})
	if len(r.open) > len(silent) || len(silent) > 0 && len(c.Node.Lost(limited, s, m.ID, silent)) < len(silent) {
		c.warnOfSilence(r, m, silent)
		return // the next round asks again
	}
	delete(c.removals, m.ID)
	c.Logger.Info("node has left", "node", m.Name)
	c.change(ctx, "remove node", func(s *meta.State) (*meta.State, error) { return s.Leave(m.ID) })
}

// removalOf returns the progress of earlier rounds, if it still holds.
func (c *Controller) removalOf(s *meta.State, id ring.NodeID) *removal {
	if r := c.removals[id]; r != nil && r.epoch == s.Epoch {
		return r
	}
	r := &removal{epoch: s.Epoch, silentSince: c.Scheduler.Now()}
	for p := range s.Placement {
		r.open = append(r.open, ring.PartitionID(p))
	}
	if c.removals == nil {
		c.removals = make(map[ring.NodeID]*removal)
	}
	c.removals[id] = r
	return r
}

func (c *Controller) warnOfSilence(r *removal, m meta.Node, silent []ring.PartitionID) {
	switch now := c.Scheduler.Now(); {
	case len(silent) == 0:
		r.silentSince, r.warned = now, false
	case !r.warned && now.Sub(r.silentSince) > removalWarnAfter:
		r.warned = true
		c.Logger.Warn("a removed node stays a member: partitions whose leaders do not answer may need it",
			"node", m.Name, "partitions", len(silent), "first", silent[0])
	}
}

// mayVoteOnMetadata reports false if this node leads the metadata group, and id has no vote there. The group's replica on id says
// nothing: every member has one.
func (c *Controller) mayVoteOnMetadata(ctx context.Context, id ring.NodeID) bool {
	return !slices.ContainsFunc(ask(ctx, c.Node, (*worker.Worker).GroupMembers), func(g worker.GroupMembers) bool {
		return g.Partition == ring.MetaPartition && g.Leads && !slices.Contains(g.Voters, id) && !slices.Contains(g.Outgoing, id)
	})
}

// gcReplicas destroys replicas of this node that the placement does not have, each only after the leader of its group has
// confirmed that the group does not need it. Replica IDs are never reused, so that answer stays true.
func (c *Controller) gcReplicas(ctx context.Context) {
	candidates := ask(ctx, c.Node, (*worker.Worker).GCCandidates)
	if len(candidates) == 0 {
		return
	}
	ctx, cancel := sched.WithTimeout(ctx, c.Scheduler, ChangeTimeout) // for all of them: the next run does the rest
	defer cancel()
	partitions := make([]ring.PartitionID, len(candidates))
	for i, r := range candidates {
		partitions[i] = r.Partition
	}
	found := c.Node.Members(ctx, partitions)
	for _, r := range candidates {
		if members, answered := found[r.Partition]; answered && !members.Has(r.Replica) {
			c.Node.DestroyReplica(r)
			// Each takes an fsync on the worker's goroutine. Waiting for it lets requests in between.
			if c.Node.OnWorker(ctx, func(*worker.Worker) {}) != nil {
				return
			}
		}
	}
}
