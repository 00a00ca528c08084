package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/bootstrap"
	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/internal/keys"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/writeback"
)

const (
	leaderlessTimeout = 5 * time.Second // for a partition without a leader; then it is not waited for
	minIndexTimeout   = 500 * time.Millisecond
	catchUpPoll       = 20 * time.Millisecond
	maxCatchUps       = 64 // partitions whose leaders are asked at a time
)

// readiness is whether this node has caught up since its start: whether each replica that was placed on it then has applied
// what its leader had committed. That includes its replica of the metadata group, which has the access tokens. Replicas that arrive
// later do not count. Otherwise all nodes that receive replicas would seem to be down during a drain.
type readiness struct {
	*localNode
	router       *router.Router
	executor     *executor.Executor
	engine       *writeback.Engine
	clusterState *clusterState
	watches      *keys.WatchSource
	duplicates   *duplicates
	incarnation  *incarnation

	caughtUp atomic.Bool
	behind   atomic.Int64 // replicas that have not caught up; 0 also before they are counted
}

func (r *readiness) check(ctx context.Context) error {
	if err := context.Cause(r.ctx); err != nil {
		return err
	}
	s := r.router.State()
	if !r.isMember() || s == nil {
		return r.notMember()
	}
	if err := r.duplicates.quarantineError(); err != nil {
		return err
	}
	if err := r.executor.Wait(ctx, func(*worker.Worker) {}); err != nil { // a blocked worker serves nothing
		return err
	}
	switch behind := r.behind.Load(); {
	case !r.caughtUp.Load() && behind > 0:
		return fmt.Errorf("%w: %d replicas have yet to catch up with their leaders", ErrUnavailable, behind)
	case !r.caughtUp.Load():
		return fmt.Errorf("%w: waiting for a leader since the start", ErrUnavailable)
	case !r.reachesLeader(s):
		return fmt.Errorf("%w: this node reaches no partition's leader", ErrUnavailable)
	}
	return nil
}

// reachesLeader reports whether this node reaches the leader of any partition.
func (r *readiness) reachesLeader(s *meta.State) bool {
	for p := range s.Placement {
		if leader := r.router.Leader(ring.PartitionID(p)); leader != 0 && r.router.Reaches(leader) {
			return true
		}
	}
	return false
}

// catchUp waits until this node has caught up with the leaders of its replicas. It asks each leader once for its index.
func (r *readiness) catchUp() {
	s, current := r.firstState()
	if s == nil {
		return // the node stops
	}
	var own []ring.PartitionID
	for p := range s.Placement {
		if placedOn(s, ring.PartitionID(p), r.self()) {
			own = append(own, ring.PartitionID(p))
		}
	}
	if current {
		own = append(own, ring.MetaPartition)
	}
	r.behind.Store(int64(len(own)))
	deadline := time.Now().Add(leaderlessTimeout)
	var g errgroup.Group
	g.SetLimit(maxCatchUps)
	for _, p := range own {
		g.Go(func() error {
			if p == ring.MetaPartition {
				r.catchUpWithMetadata(s.Epoch, deadline)
			} else {
				r.catchUpWith(p, deadline)
			}
			r.behind.Add(-1)
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	r.awaitFirstLevel()
	if r.ctx.Err() == nil {
		r.caughtUp.Store(true)
		r.logger.Info("caught up with the leaders", "replicas", len(own))
	}
}

// awaitFirstLevel waits until a cluster that has just formed has left the feature level at which it began. At that level it would refuse
// newer requests and ignore idempotency keys. Members with an older build keep the level there, so the wait is limited.
func (r *readiness) awaitFirstLevel() {
	deadline := time.Now().Add(recordTimeout)
	r.await(func() bool {
		return r.incarnation.current() > 1 || r.peers.ClusterLevel() != bootstrap.Level || time.Now().After(deadline)
	})
}

// firstState returns the cluster state as it is now. If the metadata group has no leader, but partitions have, it returns the
// one that this node has applied, and current is false. While this node reaches no leader it waits: the other nodes have yet to start.
func (r *readiness) firstState() (s *meta.State, current bool) {
	for r.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(r.ctx, leaderlessTimeout)
		s, _, err := r.clusterState.read(ctx)
		cancel()
		if err == nil {
			return s, true
		}
		if s := r.router.State(); s != nil && r.reachesLeader(s) {
			return s, false
		}
		select {
		case <-r.ctx.Done():
		case <-time.After(router.MaxPause):
		}
	}
	return nil, false
}

func placedOn(s *meta.State, p ring.PartitionID, node ring.NodeID) bool {
	return slices.ContainsFunc(s.Placement[p], func(id replica.ID) bool { return id.Node() == node })
}

// catchUpWith waits until this node's replica of p is a voter and has applied what its leader has committed now. If no leader
// answers until deadline, it does not wait for the replica.
func (r *readiness) catchUpWith(p ring.PartitionID, deadline time.Time) {
	ctx, cancel := context.WithTimeout(r.ctx, max(time.Until(deadline), minIndexTimeout))
	index, err := r.watches.AppliedIndex(ctx, p)
	cancel()
	if err != nil {
		r.logger.Debug("partition without a leader", "partition", p, "err", err)
		return
	}
	r.await(func() bool {
		s := r.router.State()
		return r.hasApplied(p, index) || s != nil && !placedOn(s, p, r.self()) // or it was placed elsewhere meanwhile
	})
}

// catchUpWithMetadata waits until this node has applied the State of an epoch, and the one that gave it its incarnation: that entry
// follows all that were committed before this start. If the node gets no incarnation until deadline, the epoch is enough.
func (r *readiness) catchUpWithMetadata(epoch uint32, deadline time.Time) {
	ctx, cancel := context.WithTimeout(r.ctx, max(time.Until(deadline), minIndexTimeout))
	number, _ := r.incarnation.wait(ctx) // 0 after an error
	cancel()
	r.await(func() bool {
		s := r.router.State()
		if s == nil {
			return false
		}
		me, _ := s.Node(r.self())
		return s.Epoch >= epoch && me.Incarnation >= number
	})
}

// await waits until done returns true, or the node stops.
func (r *readiness) await(done func() bool) {
	ticker := time.NewTicker(catchUpPoll)
	defer ticker.Stop()
	for !done() {
		select {
		case <-r.ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// hasApplied reports whether this node's replica of p votes and has applied everything up to index.
func (r *readiness) hasApplied(p ring.PartitionID, index uint64) bool {
	v := r.engine.View()
	defer v.Close()
	m, err := layout.ReadMeta(v, p)
	if err != nil || m.Applied < index {
		return false
	}
	conf, err := replica.DecodeConf(m.Conf)
	return err == nil && slices.ContainsFunc(conf.GetVoters(), func(id uint64) bool { return replica.ID(id).Node() == r.self() })
}
