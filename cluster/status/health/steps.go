package health

import (
	"cmp"
	"fmt"
	"slices"
)

// This file has the steps that start, stop or drain a node. Several rules give them, and whether they are safe depends on the whole cluster.

// drainSteps offers to drain a node if the cluster keeps its protection, and otherwise says what must come first.
func (f *Facts) drainSteps(node int, text string) []Step {
	n := &f.Nodes[node]
	refusal := "Don't drain " + n.Name + " yet: the cluster could survive fewer failures. "
	switch {
	case n.Draining:
		return nil
	case f.queriesNeed(node):
		return []Step{{Text: refusal + `Wait until the other nodes have built their indexes. "ringkv index list" shows the progress.`}}
	case f.canDrain(node):
		return []Step{{Text: text, Action: "drain " + n.Name}}
	case f.canDrain(node, n.Zone):
		return []Step{{Text: refusal + "Start another node" + inZoneOf(n) + " first."}}
	}
	return []Step{{Text: refusal + "Solve the problems of the other nodes first."}}
}

// canDrain reports whether the other healthy nodes can take all replicas, so that no zone gets more of a partition than it may have now.
// added are the zones of nodes that would join first. While a node has no zone, nobody knows what a zone would get.
func (f *Facts) canDrain(node int, added ...string) bool {
	others := append(f.zonesWhere(func(i int, n *Node) bool {
		return i != node && n.Alive && n.Sick == nil && n.diskLevel() == 0 && (n.Figures == nil || n.Figures.FsyncSlowSince.IsZero())
	}), added...)
	return len(others) >= f.Replicas && len(f.layout().Missing) == 0 && MostInOneZone(others, f.Replicas) <= f.mostInOneZone()
}

// zonesWhere returns the zone of each node that matches and is not drained.
func (f *Facts) zonesWhere(match func(i int, n *Node) bool) (all []string) {
	for _, i := range f.nodesWhere(func(i int, n *Node) bool { return !n.Draining && match(i, n) }) {
		all = append(all, f.Nodes[i].Zone)
	}
	return all
}

// mostInOneZone is how many replicas of a partition one zone may have while all members run. added is as for canDrain.
func (f *Facts) mostInOneZone(added ...string) int {
	return MostInOneZone(append(f.zonesWhere(func(int, *Node) bool { return true }), added...), f.Replicas)
}

// moreSpace is what to do about a node that lacks disk space. Zones come before shares, so only a node of its zone can be sure to relieve it.
func (f *Facts) moreSpace(n *Node) []Step {
	steps := []Step{{Text: "Free space on the disk of " + n.Name + `, or enlarge it. No restart is needed. "ringkv du" shows the largest prefixes.`}}
	if f.takers() < f.Replicas || f.mostInOneZone(n.Zone) < f.mostInOneZone() { // a new node would get missing replicas, or those of a crowded zone
		return steps
	}
	return append(steps, Step{Text: "Or start another node" + inZoneOf(n) + ": it takes a share of the data."})
}

func (f *Facts) moreSpaceOnMany() []Step {
	return []Step{
		{Text: `Free space on their disks, or enlarge them. No restart is needed. "ringkv du" shows the largest prefixes.`},
		{Text: "Or start more nodes" + either(len(f.layout().Names) > 0, " in their zones", "") + ": they take a share of the data."},
	}
}

func inZoneOf(n *Node) string { return either(n.Zone == "", "", " in zone "+n.Zone) }

// startMissingNodes is what to do if too few nodes take data. It names the zones that give the cluster the most protection.
func (f *Facts) startMissingNodes(missing int) Step {
	nodes := either(missing == 1, "another node", fmt.Sprintf("%d more nodes", missing))
	names := f.layout().Names
	takersIn := func(zone string) int {
		return countIf(f.Nodes, func(n Node) bool { return n.Zone == zone && n.Alive && !n.Draining })
	}
	step := Step{Text: "Start " + nodes + " with --join."}
	if len(names) == 0 {
		return step
	}
	emptiest := slices.MinFunc(names, func(a, b string) int { return cmp.Compare(takersIn(a), takersIn(b)) })
	switch {
	case missing > 1:
		step.Text += " Give the zones about equal numbers of nodes, and use at least three if you can."
	case takersIn(emptiest) > 0 && (len(names) < LeastZones || f.layout().Unfit(f.Replicas)):
		step.Text = "Start another node in a new zone with --join."
	default:
		step.Text = "Start another node in zone " + emptiest + " with --join."
	}
	return step
}

// restartSteps gives a step that restarts nodes. While a voter is down, a restart could leave its group without a majority. While
// replicas lack an index, it could leave a partition without a leader that answers queries.
func (f *Facts) restartSteps(text string) []Step {
	steps := []Step{{Text: text}}
	if f.findIndexRisk(f.neededIndexes()).partitions > 0 {
		steps = slices.Insert(steps, 0, Step{Text: "Don't restart a node while too few replicas have the indexes."})
	}
	down := f.names(f.nodesWhere(func(i int, n *Node) bool { return !n.Alive && (f.replicasOn(i) > 0 || f.Metadata.votes(i)) }))
	if len(down) > 0 {
		wait := fmt.Sprintf("Don't restart a running node while %s %s down.", list(down, "and"), are(len(down)))
		return slices.Insert(steps, 0, Step{Text: wait})
	}
	return steps
}
