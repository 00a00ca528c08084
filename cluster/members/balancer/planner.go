package balancer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/leaders"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

// planInterval is the time for which the nodes count requests.
const planInterval = 10 * time.Second

// plan says which leaders are moved for their load. A planner continues from the newest plan that it knows. If two plan at once, the
// one with the higher ID wins.
type plan struct {
	Version uint64        `json:"version"`
	Author  ring.NodeID   `json:"author"`
	Moved   leaders.Moved `json:"moved,omitempty"` // never changed in place
}

// adopt keeps the newer plan. The caller must hold mu.
func (b *Balancer) adopt(p plan) {
	if cmp.Or(cmp.Compare(p.Version, b.plan.Version), cmp.Compare(p.Author, b.plan.Author)) > 0 {
		b.plan = p
	}
}

// Load returns the requests a second of each partition, summed over the nodes that answer, and the nodes that run and do not.
type Load func(ctx context.Context, s *meta.State) (load []float64, silent []ring.NodeID)

// RunPlanner makes plans while this node leads the metadata group, until ctx ends.
func (b *Balancer) RunPlanner(ctx context.Context, measure Load) {
	var planner leaders.Planner
	for range routine.Ticks(ctx, planInterval) {
		if s := b.cfg.Router.State(); s != nil && b.cfg.Router.Leader(ring.MetaPartition) == b.cfg.Self() {
			b.replan(ctx, s, &planner, measure)
		} else {
			planner = leaders.Planner{}
		}
	}
}

func (b *Balancer) replan(ctx context.Context, s *meta.State, planner *leaders.Planner, measure Load) {
	weights := b.weights(s)
	load, silent := measure(ctx, s)
	if slices.ContainsFunc(silent, func(id ring.NodeID) bool { return weights[id] > 0 }) {
		return // its partitions would seem idle
	}
	b.mu.Lock()
	old := b.plan
	b.mu.Unlock()
	moved := planner.Step(leaders.Cluster{Placement: nodesOf(s), Weights: weights, Load: load}, old.Moved)
	if maps.Equal(moved, old.Moved) {
		return
	}
	b.cfg.Logger.Info("moving leaders to even out the load", "led_away_from_placement", len(moved))
	b.mu.Lock()
	defer b.mu.Unlock()
	b.adopt(plan{Version: old.Version + 1, Author: b.cfg.Self(), Moved: moved})
	b.alarmUntil = b.cfg.Now() + alarmTime
}

// weights returns those of the nodes that can lead.
func (b *Balancer) weights(s *meta.State) map[ring.NodeID]uint32 {
	weights := make(map[ring.NodeID]uint32)
	for _, n := range s.Present() {
		if b.cfg.Alive(n.ID) {
			weights[n.ID] = n.Weight
		}
	}
	for _, v := range b.Sick() {
		delete(weights, v.Node)
	}
	for _, id := range b.cfg.LowDisk() {
		delete(weights, id)
	}
	return weights
}

func nodesOf(s *meta.State) [][]ring.NodeID {
	out := make([][]ring.NodeID, len(s.Placement))
	for p, ids := range s.Placement {
		out[p] = replica.Nodes(ids)
	}
	return out
}
