package health

import (
	"slices"
	"time"
)

// LostMajority reports whether too few voters of a partition run to elect a leader or to accept a write.
func (f *Facts) LostMajority(p *Partition) bool { return f.running(p.Voters) < p.majority() }

// majority is how many of Voters must run. A voter on a node that was replaced counts until the group has removed it. If even all of
// Voters are too few, the partition is abandoned, and the result is their number.
func (p *Partition) majority() int { return max(1, min((len(p.Voters)+p.Left)/2+1, len(p.Voters))) }

// abandoned reports whether a partition can never elect a leader, because half of its voters or more were replaced.
func (p *Partition) abandoned() bool { return p.Leader < 0 && p.Left > 0 && p.Left >= len(p.Voters) }

// countIf returns how many elements match.
func countIf[T any](all []T, match func(T) bool) (n int) {
	for _, e := range all {
		if match(e) {
			n++
		}
	}
	return n
}

// nodesWhere returns the indexes of the nodes that match.
func (f *Facts) nodesWhere(match func(i int, n *Node) bool) (nodes []int) {
	for i := range f.Nodes {
		if match(i, &f.Nodes[i]) {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

func (f *Facts) running(nodes []int) int {
	return countIf(nodes, func(i int) bool { return f.Nodes[i].Alive })
}

// current is the number of replicas of a partition that run and get all writes. They may be damaged.
func (f *Facts) current(p *Partition) int {
	return countIf(p.Voters, func(i int) bool { return f.Nodes[i].Alive && !slices.Contains(p.Behind, i) })
}

// isCopy reports whether a voter of a partition runs and has everything. A damaged replica votes, but is no copy.
func (f *Facts) isCopy(p *Partition, node int) bool {
	return f.Nodes[node].Alive && !slices.Contains(p.Behind, node) && !slices.Contains(p.Damaged, node)
}

// complete is the number of copies of a partition.
func (f *Facts) complete(p *Partition) int {
	return countIf(p.Voters, func(i int) bool { return f.isCopy(p, i) })
}

// onlyDamaged reports whether voters of a partition run, but damage leaves no copy among them.
func (f *Facts) onlyDamaged(p *Partition) bool {
	return f.complete(p) == 0 && slices.ContainsFunc(p.Voters, func(i int) bool { return f.Nodes[i].Alive && slices.Contains(p.Damaged, i) })
}

// partitionsWhere returns the partitions that match.
func (f *Facts) partitionsWhere(match func(*Partition) bool) (out []*Partition) {
	for i := range f.Partitions {
		if p := &f.Partitions[i]; match(p) {
			out = append(out, p)
		}
	}
	return out
}

// down are the nodes that do not run and are missed: those that are removed, or were drained of all votes, are not.
func (f *Facts) down() []int {
	return f.nodesWhere(func(i int, n *Node) bool {
		return !n.Alive && !n.Removing && (!n.Draining || f.replicasOn(i) > 0 || f.Metadata.votes(i))
	})
}

// takers is the number of nodes that run and take data.
func (f *Facts) takers() int {
	return countIf(f.Nodes, func(n Node) bool { return n.Alive && !n.Draining })
}

// silent are the nodes that run, and did not answer in time.
func (f *Facts) silent() []int {
	return f.nodesWhere(func(_ int, n *Node) bool { return n.Alive && !n.Answers })
}

// leads is the number of partitions that a node leads.
func (f *Facts) leads(node int) int {
	return countIf(f.Partitions, func(p Partition) bool { return p.Leader == node })
}

// replicasOn is the number of partitions that have a vote on a node.
func (f *Facts) replicasOn(node int) int {
	return countIf(f.Partitions, func(p Partition) bool { return p.votes(node) })
}

// votes reports whether a node has a vote in a group.
func (p *Partition) votes(node int) bool {
	return slices.Contains(p.Voters, node) || slices.Contains(p.Outgoing, node)
}

// canStop reports whether no group needs a node, as the groups themselves say.
func (f *Facts) canStop(node int) bool {
	return f.replicasOn(node) == 0 && !f.Metadata.votes(node) && !f.Metadata.Assumed &&
		!slices.ContainsFunc(f.Partitions, func(p Partition) bool { return p.Assumed })
}

func (f *Facts) names(nodes []int) []string {
	out := make([]string, len(nodes))
	for i, n := range nodes {
		out[i] = f.Nodes[n].Name
	}
	return out
}

// majorityLostAt is when the first of these partitions lost its majority; zero if that is not known.
func (f *Facts) majorityLostAt(partitions []*Partition) time.Time {
	var first time.Time
	for _, p := range partitions {
		var ends []time.Time
		for _, i := range p.Voters {
			if n := &f.Nodes[i]; !n.Alive && !n.LastSeen.IsZero() {
				ends = append(ends, n.LastSeen)
			}
		}
		slices.SortFunc(ends, time.Time.Compare)
		fatal := max(0, len(p.Voters)-p.majority()) // so many may end before
		if fatal < len(ends) && (first.IsZero() || ends[fatal].Before(first)) {
			first = ends[fatal]
		}
	}
	return first
}
