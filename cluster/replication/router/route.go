package router

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// The pause between two attempts doubles from MinPause to MaxPause. An election takes seconds, a leadership transfer milliseconds.
const (
	MinPause = 2 * time.Millisecond
	MaxPause = 100 * time.Millisecond
)

// patience is how long Route looks for the leader of a partition whose majority seems to be down. Clients should hear of that, and not
// time out. But gossip can be wrong for a moment, or the nodes just restart.
const patience = 800 * time.Millisecond

// zoneDetour is by how much the round trip to a replica in this node's zone may exceed that to the leader.
const zoneDetour = 2 * time.Millisecond

// Options say how a request is routed.
type Options struct {
	Repeatable bool // retry also if an earlier attempt may have had an effect: reads, and commands that may be applied twice
	Stale      bool // any replica can answer, this node's own first; if one fails, the others are asked
	Patient    bool // wait for a majority until ctx ends
}

// Route calls try with nodes that may lead p until try succeeds or returns a final error, or ctx ends. Unless the request is
// Repeatable, it is repeated only after attempts that had no effect. It ends early if too few replicas of p run. Errors: see WriteError and ReadError.
func (r *Router) Route(ctx context.Context, p ring.PartitionID, o Options, try func(ctx context.Context, to ring.NodeID) error) error {
	var damage DamageRetries
	pause, begin := MinPause, time.Time{}
	for attempt := 0; ; attempt++ {
		err, retry := ErrNotMember, true
		if o.Stale {
			retry, err = r.tryReplicas(ctx, p, o, try)
		} else if to := r.Pick(p, false, attempt); to != 0 {
			err = try(ctx, to)
			retry = err != nil && r.ShouldRetry(p, to, o, err)
		}
		if !retry && (o.Stale || !damage.Retry(err)) { // a stale read has tried every replica
			if err != nil {
				traffic.Of(ctx).Waited(waitsOf(err))
			}
			return err
		}
		traffic.Of(ctx).BeginLeaderWait()
		switch {
		case attempt == 0:
			begin = time.Now()
		case !o.Patient && !o.Stale && time.Since(begin) > patience && r.lostMajority(p):
			return fmt.Errorf("%w: partition %d: %w", ErrNoLeader, p, ErrNoMajority)
		}
		if !routine.Sleep(ctx, pause/2+rand.N(pause/2)) {
			if r.lostMajority(p) {
				return fmt.Errorf("%w: partition %d: %w", ErrNoLeader, p, ErrNoMajority)
			}
			return fmt.Errorf("%w: partition %d: after %d attempts, the last: %w", ErrNoLeader, p, attempt+1, err)
		}
		pause = min(2*pause, MaxPause)
	}
}

// tryReplicas is one attempt of a stale read: it asks the nodes that may have a replica until one answers. A replica that fails, for
// example because it is damaged or has missed a promotion, says nothing about the others. Its error is final if none of them answers.
func (r *Router) tryReplicas(ctx context.Context, p ring.PartitionID, o Options, try func(context.Context, ring.NodeID) error) (retry bool, err error) {
	var failure error
	err = ErrNotMember
	for _, to := range r.staleSources(p) {
		switch err = try(ctx, to); {
		case err == nil, errors.Is(err, engine.ErrNotFound), to == r.Leader(p) && isAny(err, worker.ErrRestoring, worker.ErrSuspended):
			return false, err
		case !r.ShouldRetry(p, to, o, err) && failure == nil:
			failure = err
		}
		if ctx.Err() != nil {
			break
		}
	}
	if failure != nil {
		return false, failure
	}
	return true, err
}

// staleSources returns the nodes that may have a replica of p, the preferred one first. While replicas move, the nodes of the placement
// may have none yet; then the leader has one, and maybe this node. Outside of the placement this node's may be old, so it comes last.
func (r *Router) staleSources(p ring.PartitionID) []ring.NodeID {
	placed := r.candidates(p)
	nodes := make([]ring.NodeID, 0, len(placed)+2)
	add := func(id ring.NodeID) {
		if id != 0 && !slices.Contains(nodes, id) {
			nodes = append(nodes, id)
		}
	}
	leader := r.Leader(p)
	if slices.Contains(placed, r.self()) {
		add(r.self())
	} else {
		add(r.replicaInZone(placed, leader))
	}
	add(leader)
	for _, id := range placed {
		add(id)
	}
	add(r.self())
	return nodes
}

// replicaInZone returns one of placed that is in this node's zone, since traffic between zones costs time and money. It returns 0 if the
// leader is in that zone too, or if no such node is fit to answer.
func (r *Router) replicaInZone(placed []ring.NodeID, leader ring.NodeID) ring.NodeID {
	s := r.State()
	if s == nil {
		return 0
	}
	self, _ := s.Node(r.self())
	inZone := func(id ring.NodeID) bool {
		n, _ := s.Node(id)
		return n.Zone == self.Zone
	}
	if self.Zone == "" || inZone(leader) {
		return 0
	}
	for _, id := range placed {
		if inZone(id) && r.canStandIn(id, leader) {
			return id
		}
	}
	return 0
}

// canStandIn reports whether a node would answer a stale read about as well as the leader. Without a stream to the leader it gets no writes.
func (r *Router) canStandIn(id, leader ring.NodeID) bool {
	_, lags := r.reach.lagging.Load(id)
	if lags || !r.peers.Connected(id) || r.isSick != nil && r.isSick(id) {
		return false
	}
	return leader == 0 || slices.Contains(r.reach.load()[id], leader) && r.RoundTrip(id) <= r.RoundTrip(leader)+zoneDetour
}

func (r *Router) lostMajority(p ring.PartitionID) bool {
	return r.hasMajority != nil && !r.hasMajority(p)
}

// Pick returns the node to ask at an attempt, counted from 0; 0 if no node is known.
func (r *Router) Pick(p ring.PartitionID, stale bool, attempt int) ring.NodeID {
	if to := r.Leader(p); to != 0 && !stale {
		return to
	}
	nodes := r.candidates(p)
	if stale {
		nodes = r.staleSources(p)
	}
	if len(nodes) == 0 {
		return 0
	}
	return nodes[attempt%len(nodes)]
}

// candidates returns the nodes to ask if the leader of p is not known.
func (r *Router) candidates(p ring.PartitionID) []ring.NodeID {
	nodes := r.ReplicaNodes(p)
	if len(nodes) == 0 && p == ring.MetaPartition { // without a State: any member names the leader
		for _, m := range r.peers.Peers() {
			nodes = append(nodes, m.ID)
		}
	}
	return nodes
}

// ShouldRetry reports whether another attempt is allowed and may succeed, after one at the node to. It notes if that node does not
// lead p.
func (r *Router) ShouldRetry(p ring.PartitionID, to ring.NodeID, o Options, err error) bool {
	var notLeader *replica.NotLeaderError
	switch {
	case errors.As(err, &notLeader):
		r.Invalidate(p, to, notLeader.Leader.Node())
		return true
	case errors.Is(err, transport.ErrUnreachable):
		r.Invalidate(p, to, 0)
		return true
	case errors.Is(err, replica.ErrDropped), errors.Is(err, ErrNotMember), errors.Is(err, transport.ErrExpired):
		return true
	case o.Repeatable && errors.Is(err, transport.ErrConnLost):
		r.Invalidate(p, to, 0)
		return true
	case o.Repeatable && errors.Is(err, replica.ErrOutcomeUnknown):
		return true
	}
	return false
}
