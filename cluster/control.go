package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/bootstrap"
	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/internal/control"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
)

const (
	controlInterval = time.Second
	changeTimeout   = control.ChangeTimeout

	// The rounds between two runs of a task.
	upgradeRounds = 2
	admitRounds   = 30

	// leaderlessRounds is how many rounds a partition may have no leader before a warning. An election takes less.
	leaderlessRounds = 5
)

// controller does a member's periodic work: it keeps the node's addresses and build in the cluster state up to date, warns of partitions
// without a leader, and runs package control. On the leader of the metadata group it also raises the feature level.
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
	admitted   bool   // the node's addresses were confirmed since the last admitRounds
	recorded   uint64 // incarnation whose build is recorded
	leaderless int    // rounds in a row in which some partition had no leader
	warned     bool   // of that
}

// run works until the node stops.
func (c *controller) run() {
	placement := c.newPlacementController()
	ticker := time.NewTicker(controlInterval)
	defer ticker.Stop()
	for round := 0; ; round++ {
		select {
		case <-c.ctx.Done():
			return
		case <-ticker.C:
		}
		if c.isMember() {
			c.round(round, placement)
		}
	}
}

func (c *controller) newPlacementController() *control.Controller {
	return &control.Controller{Node: controlledNode{c}, Scheduler: sched.System{}, Logger: c.logger, DeadAfter: c.cfg.DeadAfter}
}

func (c *controller) round(round int, placement *control.Controller) {
	s := c.router.State()
	if s == nil {
		c.addresses.dialGossiped()
		return
	}
	if round%admitRounds == 0 {
		c.admitted = false
	}
	if !c.confirmMembership(s) {
		return
	}
	c.recordBuild()
	c.watchLeaders(s)
	placement.Round(c.ctx, s)
	if c.leadsMeta() && (round%upgradeRounds == 0 || c.peers.ClusterLevel() == bootstrap.Level) { // readiness waits for that level to rise
		if err := c.upgrades.advance(s); err != nil && c.ctx.Err() == nil {
			c.logger.Debug("look at the builds of the members", "err", err)
		}
	}
	if err := c.gossip.UpdateMeta(); err != nil {
		c.logger.Warn("gossip", "err", err)
	}
}

func (c *controller) leadsMeta() bool { return c.router.Leader(ring.MetaPartition) == c.self() }

// confirmMembership tells the cluster this node's addresses. If the cluster refuses the node, it stops the node and returns false.
func (c *controller) confirmMembership(s *meta.State) bool {
	me, ok := s.Member(c.identity.Load().UUID)
	if !ok || me.State == meta.Left || c.admitted {
		return true
	}
	if c.incarnation.current() == 0 { // before it has a number, another process may be the right one
		return true
	}
	ctx, cancel := context.WithTimeout(c.ctx, changeTimeout)
	defer cancel()
	_, err := c.joiner.admit(ctx, c.joinRequest(), "")
	switch {
	case endsMembership(err):
		c.fail(err)
		return false
	case err != nil:
		c.logger.Debug("confirm membership", "err", err)
	}
	c.admitted = err == nil
	return true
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

// controlledNode implements control.Node.
type controlledNode struct{ c *controller }

// UUID implements control.Node.
func (n controlledNode) UUID() string { return n.c.identity.Load().UUID }

// LeadsMeta implements control.Node.
func (n controlledNode) LeadsMeta() bool { return n.c.leadsMeta() }

// Alive implements control.Node.
func (n controlledNode) Alive(id ring.NodeID) bool { return n.c.members.alive(id) }

// ReadState implements control.Node.
func (n controlledNode) ReadState(ctx context.Context) (*meta.State, error) {
	s, _, err := n.c.clusterState.read(ctx)
	return s, err
}

// ChangeState implements control.Node.
func (n controlledNode) ChangeState(ctx context.Context, fn func(*meta.State) (*meta.State, error)) error {
	_, err := n.c.clusterState.change(ctx, fn)
	return err
}

// Members implements control.Node.
func (n controlledNode) Members(ctx context.Context, p ring.PartitionID) (worker.Members, error) {
	return n.c.groups.members(ctx, p)
}

// OnWorker implements control.Node.
func (n controlledNode) OnWorker(ctx context.Context, fn func(*worker.Worker)) error {
	return n.c.executor.Wait(ctx, fn)
}

// DestroyReplica implements control.Node.
func (n controlledNode) DestroyReplica(r worker.GCCandidate) {
	n.c.executor.Do(func(w *worker.Worker) {
		if err := w.DestroyReplica(r.Partition, r.Replica); err != nil {
			n.c.fail(err)
		}
	})
}

// StopRemoved implements control.Node.
func (n controlledNode) StopRemoved() { n.c.stopRemoved() }

// Fail implements control.Node.
func (n controlledNode) Fail(err error) { n.c.fail(err) }
