package upkeep

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/writeback"
)

const (
	leaderlessTimeout = 5 * time.Second // for a partition without a leader; then it is not waited for
	// A leader has at least minIndexTimeout and indexRoundTrips to name its index.
	minIndexTimeout = 500 * time.Millisecond
	indexRoundTrips = 4
	catchUpPoll     = 20 * time.Millisecond
	maxCatchUps     = 64 // partitions that are waited for at a time
)

// ReadinessConfig is what Readiness needs. All fields are required.
type ReadinessConfig struct {
	Process     *local.Process
	Router      *router.Router
	Executor    *executor.Executor
	Engine      *writeback.Engine
	Incarnation interface {
		Wait(context.Context) (uint64, error)
	}
	ReadState     func(context.Context) (*meta.State, error)              // as it is now
	AppliedIndex  func(context.Context, ring.PartitionID) (uint64, error) // of the leader
	LeaderIndexes func(context.Context, []ring.PartitionID) []uint64      // the same for many, by partition; 0 without an answer
	NotMember     func() error                                            // what a node without a cluster waits for
	Quarantine    func() error                                            // why a quarantined node waits; nil if it does not
}

// Readiness is whether this node has caught up since its start: whether each replica that was placed on it then has applied
// what its leader had committed. That includes its replica of the metadata group, which has the access tokens. Replicas that arrive
// later do not count. Otherwise all nodes that receive replicas would seem to be down during a drain.
type Readiness struct {
	ReadinessConfig

	caughtUp atomic.Bool
	behind   atomic.Int64
}

// NewReadiness returns a Readiness. CatchUp must run once the node is a member.
func NewReadiness(c ReadinessConfig) *Readiness { return &Readiness{ReadinessConfig: c} }

// Progress returns whether the node has caught up, and how many of its replicas have not; that is 0 also before they are counted.
func (r *Readiness) Progress() (caughtUp bool, behind int64) {
	return r.caughtUp.Load(), r.behind.Load()
}

// Check returns why the node should get no requests, or nil.
func (r *Readiness) Check(ctx context.Context) error {
	if err := context.Cause(r.Process.Context()); err != nil {
		return err
	}
	s := r.Router.State()
	if s == nil && r.Process.IsMember() && r.Executor.Damaged(ring.MetaPartition) {
		return fmt.Errorf(`%w: its copy of the cluster's metadata is damaged; if no other node repairs it, stop this one, `+
			`and "ringkv salvage" saves its keys (docs/salvage.md)`, router.ErrNotMember)
	}
	if !r.Process.IsMember() || s == nil {
		return r.NotMember()
	}
	if err := r.Quarantine(); err != nil {
		return err
	}
	if err := r.Executor.Wait(ctx, func(*worker.Worker) {}); err != nil { // a blocked worker serves nothing
		return err
	}
	switch caughtUp, behind := r.Progress(); {
	case !caughtUp && behind > 0:
		return fmt.Errorf("%w: %d replicas have yet to catch up with their leaders", router.ErrUnavailable, behind)
	case !caughtUp:
		return fmt.Errorf("%w: waiting for a leader since the start", router.ErrUnavailable)
	case !r.reachesLeader(s):
		return fmt.Errorf("%w: this node reaches no partition's leader", router.ErrUnavailable)
	}
	return nil
}

// reachesLeader reports whether this node reaches the leader of any partition.
func (r *Readiness) reachesLeader(s *meta.State) bool {
	for p := range s.Placement {
		if leader := r.Router.Leader(ring.PartitionID(p)); leader != 0 && r.Router.Reaches(leader) {
			return true
		}
	}
	return false
}

// CatchUp waits until this node has caught up with the leaders of its replicas. It asks each leading node once for its indexes, and
// then one by one for those that are missing.
func (r *Readiness) CatchUp() {
	s, current := r.firstState()
	if s == nil {
		return // the node stops
	}
	var own []ring.PartitionID
	for p, placed := range s.Placement {
		if replica.IsOn(placed, r.Process.ID()) {
			own = append(own, ring.PartitionID(p))
		}
	}
	deadline := time.Now().Add(leaderlessTimeout)
	indexes := r.askLeaders(own)
	if current {
		own = append(own, ring.MetaPartition)
	}
	r.behind.Store(int64(len(own)))
	var g errgroup.Group
	g.SetLimit(maxCatchUps)
	for _, p := range own {
		g.Go(func() error {
			if p == ring.MetaPartition {
				r.catchUpWithMetadata(s.Epoch, deadline)
			} else {
				r.catchUpWith(p, indexes[p], deadline)
			}
			r.behind.Add(-1)
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	if r.Process.Context().Err() == nil {
		r.caughtUp.Store(true)
		r.Router.SetCatchingUp(false)
		r.Process.Logger.Info("caught up with the leaders", "replicas", len(own))
	}
}

// askLeaders returns the indexes that the leaders of the partitions name at once.
func (r *Readiness) askLeaders(partitions []ring.PartitionID) map[ring.PartitionID]uint64 {
	if len(partitions) == 0 {
		return nil
	}
	ctx, cancel := r.until(time.Time{})
	defer cancel()
	indexes := make(map[ring.PartitionID]uint64)
	for p, index := range r.LeaderIndexes(ctx, partitions) {
		indexes[ring.PartitionID(p)] = index
	}
	return indexes
}

// until returns a context that ends at deadline, but leaves time for the answer of a leader.
func (r *Readiness) until(deadline time.Time) (context.Context, context.CancelFunc) {
	return context.WithTimeout(r.Process.Context(), max(time.Until(deadline), r.Router.Allow(minIndexTimeout, indexRoundTrips)))
}

// firstState returns the cluster state as it is now. If the metadata group has no leader, but partitions have, it returns the
// one that this node has applied, and current is false. While this node reaches no leader it waits: the other nodes have yet to start.
func (r *Readiness) firstState() (s *meta.State, current bool) {
	for r.Process.Context().Err() == nil {
		ctx, cancel := context.WithTimeout(r.Process.Context(), leaderlessTimeout)
		s, err := r.ReadState(ctx)
		cancel()
		if err == nil {
			return s, true
		}
		if s := r.Router.State(); s != nil && r.reachesLeader(s) {
			return s, false
		}
		routine.Sleep(r.Process.Context(), router.MaxPause)
	}
	return nil, false
}

// catchUpWith waits until hasApplied holds for an index of the leader of p. If that is 0, it asks for one. If no leader answers until
// deadline, it does not wait for the replica.
func (r *Readiness) catchUpWith(p ring.PartitionID, index uint64, deadline time.Time) {
	if index == 0 {
		ctx, cancel := r.until(deadline)
		defer cancel()
		var err error
		if index, err = r.AppliedIndex(ctx, p); err != nil {
			r.Process.Logger.Debug("no answer from the leader of a partition", "partition", p, "err", err)
			return
		}
	}
	r.await(func() bool {
		s := r.Router.State()
		return r.hasApplied(p, index) || s != nil && !replica.IsOn(s.Placement[p], r.Process.ID()) // or it was placed elsewhere meanwhile
	})
}

// catchUpWithMetadata waits until this node has applied the State of an epoch, and the one that gave it its incarnation: that entry
// follows all that were committed before this start. If the node gets no incarnation until deadline, the epoch is enough.
func (r *Readiness) catchUpWithMetadata(epoch uint32, deadline time.Time) {
	ctx, cancel := r.until(deadline)
	number, _ := r.Incarnation.Wait(ctx) // 0 after an error
	cancel()
	r.await(func() bool {
		s := r.Router.State()
		if s == nil {
			return false
		}
		me, _ := s.Node(r.Process.ID())
		return s.Epoch >= epoch && me.Incarnation >= number
	})
}

// await waits until done returns true, or the node stops.
func (r *Readiness) await(done func() bool) {
	for !done() && routine.Sleep(r.Process.Context(), catchUpPoll) {
	}
}

// hasApplied reports whether this node's replica of p has applied everything up to index, and votes unless its vote depends on another node.
func (r *Readiness) hasApplied(p ring.PartitionID, index uint64) bool {
	v := r.Engine.View()
	defer v.Close()
	m, err := layout.ReadMeta(v, p)
	if err != nil || m.Applied < index {
		return false
	}
	conf, err := replica.DecodeConf(m.Conf)
	if err != nil {
		return false
	}
	here := func(id uint64) bool { return replica.ID(id).Node() == r.Process.ID() }
	if slices.ContainsFunc(conf.GetVoters(), here) {
		return true
	}
	s := r.Router.State()
	return s != nil && slices.ContainsFunc(conf.GetLearners(), here) && needsSecondLearner(s, p, conf.GetVoters(), r.Process.ID())
}

// needsSecondLearner reports whether a group grows, and one more voter on a node would give that node's zone half of the votes. The leader
// then promotes the learner only together with one of another zone, which may be dead. For example, a1 b1 c1 grow by a2 and b2 at once.
func needsSecondLearner(s *meta.State, p ring.PartitionID, voters []uint64, node ring.NodeID) bool {
	learner, _ := s.Node(node)
	inZone := 0
	for _, id := range voters {
		n, _ := s.Node(replica.ID(id).Node())
		if n.Zone == learner.Zone {
			inZone++
		}
	}
	return inZone > 0 && len(voters) == 2*inZone+1 && len(voters) < len(s.Placement[p])
}
