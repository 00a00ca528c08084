package health

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/zones"
)

// This file has the steps that start, stop or drain a node. Several rules give them, and whether they are safe depends on the whole cluster.

// drainSteps offers to drain a node if the cluster keeps its protection, and otherwise says what must come first.
func (f *Facts) drainSteps(node int, text string) []Step {
	switch n := &f.Nodes[node]; {
	case n.Draining:
		return nil
	case f.canDrain(node):
		return []Step{{Text: text, Action: "drain " + n.Name}}
	default:
		return []Step{{Text: fmt.Sprintf("Don't drain %s yet: the cluster could survive fewer failures. Start another node%s first.", n.Name, inZoneOf(n))}}
	}
}

// canDrain reports whether the other healthy nodes can take all replicas, and no zone gets more of a partition than it may have now. It
// is false if the plan of that drain would have a warning.
func (f *Facts) canDrain(node int) bool {
	var members, others []string // their zones
	for i := range f.Nodes {
		n := &f.Nodes[i]
		if n.Draining {
			continue
		}
		members = append(members, n.Zone)
		if i != node && n.Alive && n.Sick == nil && n.diskLevel() == 0 && (n.Figures == nil || n.Figures.FsyncSlowSince.IsZero()) {
			others = append(others, n.Zone)
		}
	}
	layout, most := f.layout(), zones.MostInOne(others, f.Replicas)
	if len(layout.Missing) > 0 || layout.Protects(f.Replicas) && 2*most >= f.Replicas {
		return false
	}
	return len(others) >= f.Replicas && most <= zones.MostInOne(members, f.Replicas)
}

// moreSpace is what to do about a node that lacks disk space. Zones come before shares, so only a node of its zone is sure to relieve it.
func (f *Facts) moreSpace(n *Node) []Step {
	steps := []Step{{Text: "Free space on the disk of " + n.Name + `, or enlarge it. No restart is needed. "ringkv du" shows the largest prefixes.`}}
	if f.takers() < f.Replicas { // a new node would get the missing replicas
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
	var where string
	switch {
	case len(names) == 0:
	case missing > 1:
		where = fmt.Sprintf(", spread evenly over at least %d zones,", min(f.Replicas, zones.Least))
	default:
		emptiest := slices.MinFunc(names, func(a, b string) int { return cmp.Compare(takersIn(a), takersIn(b)) })
		where = either(len(names) < zones.Least && takersIn(emptiest) > 0, " in a new zone", " in zone "+emptiest)
	}
	return Step{Text: "Start " + nodes + where + " with --join."}
}

// restartSteps gives a step that restarts nodes. While another node is down, a restart could leave a partition without its majority.
func (f *Facts) restartSteps(text string) []Step {
	steps := []Step{{Text: text}}
	if down := f.names(f.down()); len(down) > 0 {
		wait := fmt.Sprintf("Don't restart a running node while %s %s down.", list(down, "and"), are(len(down)))
		return slices.Insert(steps, 0, Step{Text: wait})
	}
	return steps
}
