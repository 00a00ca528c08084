package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/monitor"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/ring"
)

// Change is a change of the members or of the number of replicas that somebody considers.
type Change struct {
	Add           []NewNode
	Drain, Remove []string // names
	Replicas      int      // of each partition, after the members have changed; 0: as it is
}

// NewNode is a node that could join.
type NewNode struct {
	Name, Zone string
	Weight     uint32 // 0: 1
}

// Plan is what a change would lead to.
type Plan struct {
	Moves         []PlannedMove
	Leaders       []string // by partition
	ReplicasMoved int
	LeastPossible int   // replicas that have to move so that every node gets its share
	Bytes         int64 // to copy
	Seconds       float64
	Nodes         []PlannedNode // by name
	Warnings      []string
}

// PlannedMove is a replica that would move. From or To is "" if the partition gets more or fewer replicas.
type PlannedMove struct {
	Partition ring.PartitionID
	From, To  string
}

// PlannedNode is what a node would have.
type PlannedNode struct {
	Name              string
	Replicas, Leaders int
}

// plan places the replicas as the change itself would.
func (m *members) plan(ctx context.Context, g *groups, c Change) (Plan, error) {
	if err := checkReplicas(c.Replicas); c.Replicas != 0 && err != nil {
		return Plan{}, err
	}
	if !m.isMember() {
		return Plan{}, ErrNotMember
	}
	now, _, err := m.clusterState.read(ctx)
	if err != nil {
		return Plan{}, router.ReadError(err)
	}
	change := meta.Change{Drain: c.Drain, Remove: c.Remove, Replicas: c.Replicas}
	for _, a := range c.Add {
		change.Add = append(change.Add, meta.JoinRequest{UUID: uuid.NewString(), Name: a.Name, Zone: a.Zone, Weight: max(a.Weight, 1)})
	}
	next, err := now.Preview(change, m.alive)
	if err != nil {
		return Plan{}, err
	}
	hot, err := m.monitor.Hot(ctx)
	if err != nil {
		return Plan{}, err
	}
	p := comparePlacements(now, next, hot.Partitions)
	p.Seconds = m.copySeconds(&p, hot.Partitions)
	if next.Replicas != now.Replicas {
		checked, err := g.checkReplicaChange(ctx, now, next)
		if err != nil {
			return Plan{}, err
		}
		p.Warnings = append(p.Warnings, checked.Warnings(func(id ring.PartitionID) int64 { return int64(hot.Partitions[id].Bytes) })...)
	}
	return p, nil
}

// comparePlacements lists the differences between two placements.
func comparePlacements(now, next *meta.State, sizes []monitor.PartitionLoad) Plan {
	var p Plan
	before, after, leaders := make(map[ring.NodeID]int), make(map[ring.NodeID]int), make(map[ring.NodeID]int)
	for i := range next.Placement {
		was, will := nodesOf(now.Placement[i]), nodesOf(next.Placement[i])
		for _, id := range was {
			before[id]++
		}
		for _, id := range will {
			after[id]++
		}
		if len(will) > 0 {
			leaders[will[0]]++
			p.Leaders = append(p.Leaders, nameOf(next, will[0]))
		}
		gone, added := without(was, will), without(will, was)
		for j := range max(len(gone), len(added)) {
			mv := PlannedMove{Partition: ring.PartitionID(i)}
			if j < len(gone) {
				mv.From = nameOf(next, gone[j])
			}
			if j < len(added) {
				mv.To = nameOf(next, added[j])
				p.ReplicasMoved++
				p.Bytes += int64(sizes[i].Bytes)
			}
			p.Moves = append(p.Moves, mv)
		}
	}
	taking := 0
	for _, n := range next.Present() {
		p.Nodes = append(p.Nodes, PlannedNode{n.Name, after[n.ID], leaders[n.ID]})
		p.LeastPossible += max(0, after[n.ID]-before[n.ID])
		if n.State != meta.Draining {
			taking++
		}
	}
	slices.SortFunc(p.Nodes, func(a, b PlannedNode) int { return strings.Compare(a.Name, b.Name) })
	if taking < next.Replicas {
		p.Warnings = append(p.Warnings, fmt.Sprintf("Only %d of %d nodes would take data, so each partition has %d of %d replicas. Start another node first.",
			taking, len(next.Present()), taking, next.Replicas))
	}
	return p
}

// copySeconds is how long the copies take at least, if every node receives as fast as this one may.
func (m *members) copySeconds(p *Plan, sizes []monitor.PartitionLoad) float64 {
	received := make(map[string]int64)
	most := int64(0)
	for _, mv := range p.Moves {
		if mv.To != "" {
			received[mv.To] += int64(sizes[mv.Partition].Bytes)
			most = max(most, received[mv.To])
		}
	}
	return float64(most) / float64(m.cfg.CopyBytesPerSecond)
}

func nodesOf(ids []replica.ID) []ring.NodeID {
	out := make([]ring.NodeID, len(ids))
	for i, id := range ids {
		out[i] = id.Node()
	}
	return out
}

func without(all, some []ring.NodeID) []ring.NodeID {
	return slices.DeleteFunc(slices.Clone(all), func(id ring.NodeID) bool { return slices.Contains(some, id) })
}

func nameOf(s *meta.State, id ring.NodeID) string {
	n, _ := s.Node(id)
	return n.Name
}
