package balancer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/internal/leaders"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/ring"
)

const (
	planInterval = 10 * time.Second // for which the nodes count requests
	planSteps    = 3                // intervals whose mean load counts. A plan changes only if as many in a row call for a change.
)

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

// RunPlanner makes plans while this node leads the metadata group, until ctx ends.
func (b *Balancer) RunPlanner(ctx context.Context) {
	ticker := time.NewTicker(planInterval)
	defer ticker.Stop()
	p := planner{Balancer: b}
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if s := b.state(); s != nil && b.cfg.Router.Leader(ring.MetaPartition) == b.cfg.Self() {
			p.step(ctx, s)
		} else {
			p.loads, p.calls = nil, 0
		}
	}
}

type planner struct {
	*Balancer
	loads [][]float64 // of the last steps
	calls int         // steps in a row that called for another plan
}

func (p *planner) step(ctx context.Context, s *meta.State) {
	weights := p.weights(s)
	load, silent := p.cfg.Load(ctx, s)
	if slices.ContainsFunc(silent, func(id ring.NodeID) bool { return weights[id] > 0 }) {
		return // its partitions would seem idle
	}
	p.loads = append(p.loads[max(0, len(p.loads)+1-planSteps):], load)
	p.mu.Lock()
	old := p.plan
	p.mu.Unlock()
	moved := leaders.Balance(leaders.Cluster{Placement: nodesOf(s), Weights: weights, Load: mean(p.loads)}, old.Moved)
	if maps.Equal(moved, old.Moved) {
		p.calls = 0
		return
	}
	if p.calls++; p.calls < planSteps {
		return
	}
	p.calls = 0
	p.cfg.Logger.Info("moving leaders to even out the load", "led_away_from_placement", len(moved))
	p.mu.Lock()
	defer p.mu.Unlock()
	p.adopt(plan{Version: old.Version + 1, Author: p.cfg.Self(), Moved: moved})
}

// weights returns those of the nodes that can lead.
func (p *planner) weights(s *meta.State) map[ring.NodeID]uint32 {
	weights := make(map[ring.NodeID]uint32)
	for _, n := range s.Present() {
		if p.cfg.Alive(n.ID) {
			weights[n.ID] = n.Weight
		}
	}
	for _, v := range p.Sick() {
		delete(weights, v.Node)
	}
	for _, id := range p.cfg.LowDisk() {
		delete(weights, id)
	}
	return weights
}

func nodesOf(s *meta.State) [][]ring.NodeID {
	out := make([][]ring.NodeID, len(s.Placement))
	for p, ids := range s.Placement {
		for _, id := range ids {
			out[p] = append(out[p], id.Node())
		}
	}
	return out
}

func mean(loads [][]float64) []float64 {
	out := make([]float64, len(loads[0]))
	for _, load := range loads {
		for p := range out {
			out[p] += load[p] / float64(len(loads))
		}
	}
	return out
}
