package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"uuid"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/cluster/status/monitor"
	"github.com/ringkv/ringkv/ring"
)

// Change is a change of the members or of the number of replicas that somebody considers.
type Change struct {
	Add           []NewNode
	Drain, Remove []string // names
	Replicas      int      // of each partition, after the members have changed; 0: as it is
	Regroup       bool     // plan Members.Regroup; the other fields must be empty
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
	IndexBytes    int64 // of the entries of field indexes, which the receivers build
	Seconds       float64
	Nodes         []PlannedNode // by name
	Warnings      []string
	Note          string // about too few partitions
	Before, After ring.Coupling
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

// Plan places the replicas as the change itself would. Nothing changes. Errors: those of the change itself, ErrNameTaken among them.
func (m *Members) Plan(ctx context.Context, c Change) (Plan, error) {
	if err := CheckReplicas(c.Replicas); c.Replicas != 0 && err != nil {
		return Plan{}, err
	}
	now, err := m.state.readForClient(ctx)
	if err != nil {
		return Plan{}, err
	}
	if c.Regroup {
		_, p, err := m.planRegroup(ctx, now)
		return p, err
	}
	change := meta.Change{Drain: c.Drain, Remove: c.Remove, Replicas: c.Replicas}
	for _, a := range c.Add {
		change.Add = append(change.Add, meta.JoinRequest{UUID: uuid.New().String(), Name: a.Name, Zone: a.Zone, Weight: max(a.Weight, 1)})
	}
	next, err := m.startingPoint(ctx, now, c.Replicas).Preview(change, m.liveness.Alive)
	if err != nil {
		return Plan{}, err
	}
	hot, err := m.monitor.Sizes(ctx)
	if err != nil {
		return Plan{}, err
	}
	p := comparePlacements(now, next, hot.Partitions, m.copyRate)
	if next.Replicas != now.Replicas {
		checked, err := m.checkReplicaChange(ctx, now, next)
		if err != nil {
			return Plan{}, err
		}
		stored := func(id ring.PartitionID) int64 {
			return int64(hot.Partitions[id].Bytes) + hot.Partitions[id].IndexBytes
		}
		p.Warnings = append(p.Warnings, checked.Warnings(stored)...)
	}
	p.Warnings = append(p.Warnings, deadReceivers(now, p.Moves, m.liveness.Alive)...)
	takers := slices.DeleteFunc(next.Present(), func(n meta.Node) bool {
		_, isMember := now.Node(n.ID)
		return n.State == meta.Draining || isMember && !m.liveness.Alive(n.ID)
	})
	p.Note = health.IdleNodesNote(next.Partitions, next.Replicas, len(takers))
	return p, nil
}

// deadReceivers warns of the members that are down, and that would have to receive replicas.
func deadReceivers(now *meta.State, moves []PlannedMove, alive func(ring.NodeID) bool) (warnings []string) {
	for _, n := range now.Present() {
		if alive(n.ID) || !slices.ContainsFunc(moves, func(mv PlannedMove) bool { return mv.To == n.Name }) {
			continue
		}
		another := "another node"
		if n.Zone != "" {
			another += " in zone " + n.Zone
		}
		warnings = append(warnings, fmt.Sprintf("%s is down, so the replicas that it would get have to wait. Start it, or %s, first.", n.Name, another))
	}
	return warnings
}

// comparePlacements lists the differences between two placements.
func comparePlacements(now, next *meta.State, sizes []monitor.PartitionLoad, copyRate int64) Plan {
	p := Plan{Before: now.Coupling(), After: next.Coupling()}
	received := make(map[string]int64) // bytes, by node; the node that receives most decides how long the copies take
	before, after, leaders := make(map[ring.NodeID]int), make(map[ring.NodeID]int), make(map[ring.NodeID]int)
	for i := range next.Placement {
		was, will := replica.Nodes(now.Placement[i]), replica.Nodes(next.Placement[i])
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
		gone, added := replica.Without(was, will...), replica.Without(will, was...)
		for j := range max(len(gone), len(added)) {
			mv := PlannedMove{Partition: ring.PartitionID(i)}
			if j < len(gone) {
				mv.From = nameOf(next, gone[j])
			}
			if j < len(added) {
				mv.To = nameOf(next, added[j])
				p.ReplicasMoved++
				p.Bytes += int64(sizes[i].Bytes)
				p.IndexBytes += sizes[i].IndexBytes
				received[mv.To] += int64(sizes[i].Bytes)
				p.Seconds = max(p.Seconds, float64(received[mv.To])/float64(copyRate))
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
	p.Warnings = append(p.Warnings, zoneWarnings(now, next)...)
	return p
}

func nameOf(s *meta.State, id ring.NodeID) string {
	n, _ := s.Node(id)
	return n.Name
}
