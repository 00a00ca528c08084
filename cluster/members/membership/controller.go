package membership

import (
	"context"
	"strconv"
	"time"

	"github.com/ringkv/ringkv/cluster/members/control"
	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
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

// ControllerConfig is what a Controller needs. All fields are required; the last three are those of cluster.Config.
type ControllerConfig struct {
	Process     *local.Process
	Router      *router.Router
	Executor    *executor.Executor
	Gossip      *gossip.Gossip
	State       *ClusterState
	Liveness    *Liveness
	Groups      *Groups
	Admitter    *Admitter
	Addresses   *Addresses
	Incarnation *Incarnation
	Upgrades    *Upgrades
	Request     func() meta.JoinRequest // how this node introduces itself

	Version                string
	DeadAfter, UpgradeWait time.Duration
}

// Controller does a member's periodic work: it keeps the node's addresses and build in the cluster state up to date, warns of partitions
// without a leader, and runs package control. On the leader of the metadata group it also raises the feature level.
type Controller struct {
	ControllerConfig

	// Only the goroutine of Run uses what follows.
	admitted   bool   // the node's addresses were confirmed since the last admitRounds
	recorded   uint64 // incarnation whose build is recorded
	leaderless int    // rounds in a row in which some partition had no leader
	warned     bool   // of that
}

// NewController returns a Controller. Run must run.
func NewController(c ControllerConfig) *Controller { return &Controller{ControllerConfig: c} }

// Run works until the node stops.
func (c *Controller) Run() {
	placement := c.NewPlacement()
	round := 0
	for range routine.Ticks(c.Process.Context(), controlInterval) {
		if c.Process.IsMember() {
			c.round(round, placement)
		}
		round++
	}
}

// NewPlacement returns a controller of the placement that works on this node.
func (c *Controller) NewPlacement() *control.Controller {
	node := controlledNode{c.Process, c.State, c.Liveness, c.Groups, c}
	return &control.Controller{Node: node, Scheduler: sched.System{}, Logger: c.Process.Logger, DeadAfter: c.DeadAfter}
}

func (c *Controller) round(round int, placement *control.Controller) {
	s := c.Router.State()
	if s == nil {
		c.Addresses.dialGossiped()
		return
	}
	if round%admitRounds == 0 {
		c.admitted = false
	}
	if round%admitRounds == admitRounds-1 { // by then gossip has noticed the end of a former owner of the address
		c.warnOfSharedAddress()
	}
	if !c.confirmMembership(s) {
		return
	}
	c.recordBuild()
	c.watchLeaders(s)
	placement.Round(c.Process.Context(), s)
	if c.leadsMeta() && round%upgradeRounds == 0 {
		if err := c.Upgrades.advance(s, c.UpgradeWait); err != nil && c.Process.Context().Err() == nil {
			c.Process.Logger.Debug("look at the builds of the members", "err", err)
		}
	}
	if err := c.Gossip.UpdateMeta(); err != nil {
		c.Process.Logger.Warn("gossip", "err", err)
	}
}

func (c *Controller) leadsMeta() bool { return c.Router.Leader(ring.MetaPartition) == c.Process.ID() }

// confirmMembership tells the cluster this node's addresses. If the cluster refuses the node, it stops the node and returns false.
func (c *Controller) confirmMembership(s *meta.State) bool {
	me, ok := s.Member(c.Process.Identity().UUID)
	if !ok || me.State == meta.Left || c.admitted {
		return true
	}
	if c.Incarnation.Current() == 0 { // before it has a number, another process may be the right one
		return true
	}
	ctx, cancel := context.WithTimeout(c.Process.Context(), changeTimeout)
	defer cancel()
	_, err := c.Admitter.admit(ctx, c.Request(), "")
	switch {
	case endsMembership(err):
		c.Process.Fail(err)
		return false
	case err != nil:
		c.Process.Logger.Debug("confirm membership", "err", err)
	}
	c.admitted = err == nil
	return true
}

func (c *Controller) recordBuild() {
	incarnation := c.Incarnation.Current()
	if incarnation == 0 || incarnation == c.recorded {
		return
	}
	if err := c.Upgrades.recordBuild(incarnation, c.Version); err != nil {
		c.Process.Logger.Debug("record the build of this node", "err", err)
		return
	}
	c.recorded = incarnation
}

// watchLeaders logs when partitions have had no leader for some rounds, which means no majority, and when all have one again.
func (c *Controller) watchLeaders(s *meta.State) {
	missing := c.Router.Leaderless(s)
	switch {
	case missing == 0 && c.warned:
		c.Process.Logger.Info("all partitions have a leader again")
		c.leaderless, c.warned = 0, false
	case missing == 0:
		c.leaderless = 0
	default:
		if c.leaderless++; c.leaderless >= leaderlessRounds && !c.warned {
			c.warned = true
			c.Process.Logger.Warn("partitions without a leader: too few of their nodes are reachable; they serve only stale reads",
				"partitions", missing, "of", s.Partitions)
		}
	}
}

// WarnOfIgnoredSettings logs settings for a new cluster that differ from those of this node's cluster. They are 0 if they were not given.
func (c *Controller) WarnOfIgnoredSettings(partitions, replicas int) {
	if partitions == 0 && replicas == 0 {
		return
	}
	if _, err := c.Incarnation.Wait(c.Process.Context()); err != nil {
		return // the node stops
	}
	ctx, cancel := context.WithTimeout(c.Process.Context(), changeTimeout)
	defer cancel()
	s, err := c.State.ReadState(ctx) // the number may have changed while this node was down
	if err != nil {
		if s = c.Router.State(); s == nil || c.Process.Context().Err() != nil {
			return
		}
	}
	// The field "cluster" is a string in all lines, because stores of JSON logs allow one type for each field.
	if partitions != 0 && partitions != s.Partitions {
		c.Process.Logger.Warn("--partitions is ignored: the cluster has another number, which only a switchover changes "+
			"(docs/change-partitions.md); if this node was meant for a new cluster, check --join", "given", partitions, "cluster", strconv.Itoa(s.Partitions))
	}
	if replicas != 0 && replicas != s.Replicas {
		c.Process.Logger.Warn("--replicas is ignored: the cluster has another number; change that with ringkv replicas", "given", replicas, "cluster", strconv.Itoa(s.Replicas))
	}
}

// controlledNode implements control.Node.
type controlledNode struct {
	*local.Process
	*ClusterState
	*Liveness
	*Groups
	c *Controller
}

func (n controlledNode) UUID() string    { return n.Identity().UUID }
func (n controlledNode) LeadsMeta() bool { return n.c.leadsMeta() }

func (n controlledNode) ChangeState(ctx context.Context, fn func(*meta.State) (*meta.State, error)) error {
	_, err := n.Change(ctx, fn)
	return err
}

func (n controlledNode) OnWorker(ctx context.Context, fn func(*worker.Worker)) error {
	return n.c.Executor.Wait(ctx, fn)
}

func (n controlledNode) DestroyReplica(r worker.GCCandidate) {
	n.c.Executor.Do(func(w *worker.Worker) {
		if err := w.DestroyReplica(r.Partition, r.Replica); err != nil {
			n.Fail(err)
		}
	})
}
