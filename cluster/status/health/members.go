package health

import "slices"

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

// isCurrent reports whether a voter of a partition runs and gets all writes. It may be damaged.
func (f *Facts) isCurrent(p *Partition, node int) bool {
	return f.Nodes[node].Alive && !slices.Contains(p.Behind, node)
}

// current is the number of such replicas of a partition, without the outgoing ones.
func (f *Facts) current(p *Partition) int {
	return countIf(p.Voters, func(i int) bool { return f.isCurrent(p, i) })
}

// isCopy reports whether a voter of a partition runs and has everything. A damaged replica votes, but is no copy.
func (f *Facts) isCopy(p *Partition, node int) bool {
	return f.isCurrent(p, node) && !slices.Contains(p.Damaged, node)
}

// complete is the number of copies of a partition.
func (f *Facts) complete(p *Partition) int {
	return countIf(p.Voters, func(i int) bool { return f.isCopy(p, i) })
}

// onlyDamaged reports whether voters of a partition run, but damage leaves no copy among them.
func (f *Facts) onlyDamaged(p *Partition) bool {
	return slices.ContainsFunc(p.Damaged, func(i int) bool { return f.Nodes[i].Alive && p.votes(i) }) &&
		!slices.ContainsFunc(slices.Concat(p.Voters, p.Outgoing), func(i int) bool { return f.isCopy(p, i) })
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
