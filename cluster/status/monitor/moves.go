package monitor

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/transfer"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
)

// Move is a partition whose replicas are not where they belong yet.
type Move struct {
	Partition ring.PartitionID
	From      []string // names of the nodes that have a replica now, complete or not
	To        []string // names of the nodes that should have one

	Step           string // what happens now, in a few words
	WaitsFor       string // why nothing happens; "" if something does
	ToNode         string // that gets the next replica; "" if all are there, and an old one is being removed
	BytesDone      int64
	Bytes          int64 // of the partition's keys and values; 0 if it is not known
	BytesPerSecond int64
	SecondsLeft    float64 // until ToNode has the data; 0 if it is not known
}

// Moves returns the partitions that are not where s places them, as their leaders say. unknown are those that no leader has reported.
func (m *Monitor) Moves(ctx context.Context, s *meta.State) (moves []Move, unknown []ring.PartitionID) {
	answers := m.ask(ctx, s, query{Health: true})
	for p, ok := range reportedBy(s, answers, 0) {
		if !ok {
			unknown = append(unknown, ring.PartitionID(p))
		}
	}
	return movesOf(s, answers), unknown
}

// Groups returns the members of each group as its leader reports them, or else as its other replicas do. A group is missing if none of
// its replicas answers. Damaged has what any replica says, and all voters that may be damaged.
func (m *Monitor) Groups(ctx context.Context, s *meta.State) map[ring.PartitionID][]worker.GroupMembers {
	led, all := make(map[ring.PartitionID][]worker.GroupMembers), make(map[ring.PartitionID][]worker.GroupMembers)
	answers := m.ask(ctx, s, query{Health: true})
	damaged, suspects := damagedReplicas(answers), unnamedDamage(answers)
	for _, a := range answers {
		for _, g := range a.groups() {
			g.Damaged = slices.Concat(damaged[g.Partition], suspects)
			switch {
			case g.Leads:
				led[g.Partition] = append(led[g.Partition], g)
			case len(g.Voters) > 0: // a replica without a snapshot knows none
				all[g.Partition] = append(all[g.Partition], g)
			}
		}
	}
	maps.Copy(all, led)
	return all
}

// damagedReplicas returns the nodes whose replicas of each group are damaged, as they say or their leaders do. A node may be listed twice.
func damagedReplicas(answers []answer) map[ring.PartitionID][]ring.NodeID {
	out := make(map[ring.PartitionID][]ring.NodeID)
	for i := range answers {
		for _, g := range answers[i].groups() {
			if len(g.Damaged) > 0 {
				out[g.Partition] = append(out[g.Partition], g.Damaged...)
			}
		}
	}
	return out
}

// unnamedDamage returns the nodes that count damaged replicas but name none. Any of their replicas may be damaged.
func unnamedDamage(answers []answer) (nodes []ring.NodeID) {
	for i := range answers {
		a := &answers[i]
		named := slices.ContainsFunc(a.groups(), func(g worker.GroupMembers) bool { return slices.Contains(g.Damaged, a.node.ID) })
		if !named && a.report != nil && a.report.Figures != nil && a.report.Figures.DamagedReplicas > 0 {
			nodes = append(nodes, a.node.ID)
		}
	}
	return nodes
}

func (a *answer) groups() []worker.GroupMembers {
	if a.report == nil {
		return nil
	}
	return a.report.Groups
}

// reportedBy tells for each partition whether a leader has reported it that follows the placement of minEpoch, or a later one.
func reportedBy(s *meta.State, answers []answer, minEpoch uint32) []bool {
	reported := make([]bool, len(s.Placement))
	for i := range answers {
		for _, g := range answers[i].groups() {
			if g.Leads && int(g.Partition) < len(reported) && answers[i].report.Epoch >= minEpoch {
				reported[g.Partition] = true
			}
		}
	}
	return reported
}

func indexOf(answers []answer, id ring.NodeID) int {
	return slices.IndexFunc(answers, func(a answer) bool { return a.node.ID == id })
}

func movesOf(s *meta.State, answers []answer) []Move {
	var out []Move
	for i := range answers {
		for _, g := range answers[i].groups() {
			if g.Leads && int(g.Partition) < len(s.Placement) {
				if mv, moves := moveOf(s, &g, answers); moves {
					out = append(out, mv)
				}
			}
		}
	}
	slices.SortFunc(out, func(a, b Move) int { return int(a.Partition) - int(b.Partition) })
	return slices.CompactFunc(out, func(a, b Move) bool { return a.Partition == b.Partition }) // during a change of leaders
}

// moveOf reports what a group lacks until it matches the placement, and whether it lacks anything.
func moveOf(s *meta.State, g *worker.GroupMembers, answers []answer) (Move, bool) {
	target, current := replica.Nodes(s.Placement[g.Partition]), slices.Concat(g.Voters, g.Outgoing, g.Learners)
	missing := replica.Without(target, g.Voters...)
	if len(missing) == 0 && len(current) == len(target) && !g.Joint {
		return Move{}, false
	}
	mv := Move{Partition: g.Partition, From: names(s, current), To: names(s, target), Bytes: int64(g.Bytes)}
	if len(missing) == 0 {
		mv.Step, mv.BytesDone = "removing the old replica", mv.Bytes
		if why := neededBecauseOf(g, target, answers); why != "" {
			mv.Step, mv.WaitsFor = "waiting", why
		}
		return mv, true
	}
	mv.describeCopy(g, missing, answers)
	return mv, true
}

// neededBecauseOf says why a group can't do without its old replicas: too few of the others run and have everything. It returns "" if it can.
func neededBecauseOf(g *worker.GroupMembers, target []ring.NodeID, answers []answer) string {
	ready, why := 0, ""
	for _, id := range target {
		i := indexOf(answers, id)
		switch {
		case i < 0:
		case !answers[i].alive:
			why = answers[i].node.Name + ", which is down"
		case slices.Contains(g.Damaged, id):
			why = cmp.Or(why, answers[i].node.Name+", whose replica is damaged")
		case slices.Contains(g.Behind, id):
			why = cmp.Or(why, answers[i].node.Name+", which lacks writes")
		default:
			ready++
		}
	}
	if 2*ready > len(target) {
		return ""
	}
	return why
}

// describeCopy says how far the next of the missing replicas is. One that is being copied comes first. One that has arrived comes last:
// in a group that grows, its vote may wait for another.
func (mv *Move) describeCopy(g *worker.GroupMembers, missing []ring.NodeID, answers []answer) {
	arrived := replica.Without(g.Learners, g.Behind...)
	if others := replica.Without(missing, arrived...); len(others) > 0 {
		missing = others
	}
	for _, id := range missing {
		i := indexOf(answers, id)
		if i < 0 {
			continue
		}
		a := &answers[i]
		copying := a.copyOf(g.Partition)
		if mv.ToNode != "" && copying == nil {
			continue
		}
		mv.ToNode, mv.WaitsFor = a.node.Name, ""
		switch {
		case copying != nil:
			mv.describeProgress(copying)
			return
		case !a.alive:
			mv.Step, mv.WaitsFor = "waiting", a.node.Name+", which is down"
		case a.report != nil && a.report.Figures != nil && a.report.Figures.DiskLevel > 0, a.report != nil && a.report.Lacks[g.Partition] > 0:
			mv.Step, mv.WaitsFor = "waiting", "disk space on "+a.node.Name
		case slices.Contains(arrived, id), slices.Contains(g.Replaying, id):
			mv.Step, mv.BytesDone = "catching up with new writes", mv.Bytes
		default:
			mv.Step, mv.WaitsFor = "waiting", "other raft snapshots to "+a.node.Name
		}
	}
}

func (mv *Move) describeProgress(c *transfer.Copy) {
	mv.Step = "copying data"
	if c.Installing {
		mv.Step = "installing data"
	}
	mv.BytesDone = min(c.Bytes, mv.Bytes)
	if c.Millis > 0 {
		mv.BytesPerSecond = c.Bytes * 1000 / c.Millis
	}
	switch {
	case c.Total > 0:
		mv.SecondsLeft = secondsLeftOf(c)
	case mv.BytesPerSecond > 0: // its receiver does not know the total
		mv.SecondsLeft = float64(mv.Bytes-mv.BytesDone) / float64(mv.BytesPerSecond)
	}
}

func (a *answer) copyOf(p ring.PartitionID) *transfer.Copy {
	if a.report == nil {
		return nil
	}
	i := slices.IndexFunc(a.report.Copies, func(c transfer.Copy) bool { return c.Partition == p })
	if i < 0 {
		return nil
	}
	return &a.report.Copies[i]
}

func names(s *meta.State, ids []ring.NodeID) []string {
	out := s.Names(ids)
	slices.Sort(out)
	return slices.Compact(out)
}

// secondsLeft is the time until all moves have ended at the present pace; 0 if nothing is being copied.
func secondsLeft(moves []Move) float64 {
	left, pace, longest := int64(0), int64(0), 0.0
	for i := range moves {
		left, pace = left+moves[i].Bytes-moves[i].BytesDone, pace+moves[i].BytesPerSecond
		longest = max(longest, moves[i].SecondsLeft)
	}
	if pace == 0 {
		return 0
	}
	return max(float64(left)/float64(pace), longest)
}
