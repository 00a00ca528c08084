package health

import (
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/units"
)

// checkReplicas finds partitions with fewer replicas than they should have. If nodes are down or silent, checkNodes says so. If
// replicas are damaged, checkEquality does.
func checkReplicas(f *Facts) (Check, []Problem) {
	complete, short := 0, 0
	// checkEquality reports damaged replicas, but not one whose repair continues after a restart. That one counts as missing here.
	damageReported := f.anyNode(func(g *Figures) bool { return g.DamagedReplicas > 0 })
	for i := range f.Partitions {
		p := &f.Partitions[i]
		complete += min(f.complete(p), f.Replicas)
		missing := f.current(p) < f.Replicas || !damageReported && f.complete(p) < f.Replicas
		if missing && !p.abandoned() { // checkLeaders has said that nothing is copied there
			short++
		}
	}
	c := Check{"replicas", OK, fmt.Sprintf("%d of %d", complete, f.Replicas*len(f.Partitions))}
	if slices.ContainsFunc(f.Partitions, func(p Partition) bool { return len(p.Damaged) > 0 && f.complete(&p) < f.Replicas }) {
		c.State = Warning
	}
	if short > 0 {
		c.State = Warning
	}
	if len(f.down())+len(f.silent()) > 0 {
		return c, nil
	}
	if short == 0 {
		return c, f.weakGroups()
	}
	p := Problem{Code: "few_replicas", State: Warning, Summary: fmt.Sprintf("%s %s fewer than %s.", count(short, "partition"), have(short), count(f.Replicas, "replica"))}
	taking := f.takers()
	if missing := f.Replicas - taking; missing > 0 {
		p.Effect = join(fmt.Sprintf("Only %s %s data.", count(taking, "node"), either(taking == 1, "takes", "take")), tolerance(f), copyProgress(f))
		p.Steps = []Step{f.startMissingNodes(missing)}
		for i := range f.Nodes {
			if n := &f.Nodes[i]; n.Alive && n.Draining {
				p.Steps = append(p.Steps, Step{Text: "Or undo the drain of " + n.Name + ".", Action: "drain " + n.Name + " --undo"})
			}
		}
		return c, []Problem{p}
	}
	p.Effect = join("The missing replicas are being copied"+f.timeLeft()+".", copyProgress(f))
	if full := f.behindForSpace(); len(full) > 0 {
		p.Effect = "Missing replicas wait for disk space on " + list(f.names(full), "and") + "."
	}
	if f.available() {
		p.Effect = "All keys are available. " + p.Effect
	}
	p.Steps = []Step{{Text: "Don't stop a node until they are complete."}}
	return c, []Problem{p}
}

// weakGroups finds groups that tolerate too few failures although no partition lacks a replica. A voter on a node that was removed
// raises the majority without helping to reach it: with three running voters of four, all three are needed.
func (f *Facts) weakGroups() []Problem {
	needAll := f.partitionsWhere(f.needsEveryVoter)
	hasMetadata := len(f.Metadata.Voters) > 0 && !f.metadataLost()
	metadataShort := hasMetadata && f.current(&f.Metadata) < f.Replicas
	if hasMetadata && !metadataShort && f.needsEveryVoter(&f.Metadata) {
		needAll = append(needAll, &f.Metadata)
	}
	p := Problem{Code: "few_replicas", State: Warning, Steps: []Step{{Text: "Don't stop a node until this problem clears."}}}
	switch {
	case f.Replicas > 2 && len(needAll) > 0:
		p.Summary = fmt.Sprintf("The loss of one node would stop %s.", f.describeGroups(needAll))
		p.Effect = "Voters that are behind or on removed nodes count toward the majority until they are replaced."
	case metadataShort:
		p.Summary = fmt.Sprintf("The metadata group has fewer than %s.", count(f.Replicas, "replica"))
		p.Effect = "If it loses its majority, nodes can't be added, removed or replaced."
	default:
		return nil
	}
	return []Problem{p}
}

// checkCopySpace finds nodes that refuse a copy of a replica because it does not fit. checkDisks reports those that are nearly full.
func checkCopySpace(f *Facts) (Check, []Problem) {
	const twice = "While it is installed, a replica needs about twice its size above the reserve."
	lacking := alike{summary: "The disks of %s lack space to receive replicas.", effect: "Transfers wait. " + twice, steps: f.moreSpaceOnMany()}
	for _, i := range f.nodesWhere(func(_ int, n *Node) bool { return n.LacksForCopies > 0 && n.diskLevel() == 0 }) {
		n := &f.Nodes[i]
		lacking.add(Problem{
			Code: "disk_space", State: Warning, Subject: n.Name,
			Summary: fmt.Sprintf("The disk of %s lacks %s to receive a replica.", n.Name, units.FormatBytes(n.LacksForCopies)),
			Effect:  "The transfer waits. " + twice,
			Steps:   f.moreSpace(n),
		})
	}
	return Check{}, lacking.grouped()
}

// moving says which nodes get replicas or lose them. It is no problem: all replicas stay until others have replaced them.
func moving(f *Facts) string {
	var sentences []string
	for i := range f.Nodes {
		n := &f.Nodes[i]
		placed, arriving, leaving := 0, 0, 0
		for j := range f.Partitions {
			p := &f.Partitions[j]
			target, there := slices.Contains(p.Target, i), p.votes(i)
			switch {
			case target && !there:
				placed, arriving = placed+1, arriving+1
			case target:
				placed++
			case there:
				leaving++
			}
		}
		switch {
		case n.Draining && leaving > 0:
			sentences = append(sentences, fmt.Sprintf("%s is being %s: %s %s left on it%s.",
				n.Name, either(n.Removing, "removed", "drained"), count(leaving, "replica"), are(leaving), f.timeLeft()))
		case n.Draining && n.Alive && !n.Removing && f.canStop(i):
			sentences = append(sentences, n.Name+" is drained: it holds no data and can be stopped.")
		case arriving > 0:
			sentences = append(sentences, fmt.Sprintf("%s has %d of its %s, and gets the others now%s.", n.Name, placed-arriving, count(placed, "replica"), f.timeLeft()))
		}
	}
	if len(sentences) > 3 {
		sentences = append(sentences[:2], fmt.Sprintf("Replicas of %d more nodes move.", len(sentences)-2))
	}
	return join(append(sentences, copyProgress(f))...)
}

// tolerance says what may fail without an effect on clients.
func tolerance(f *Facts) string {
	replicas, spare := f.Replicas, f.Replicas
	for i := range f.Partitions {
		replicas = min(replicas, f.complete(&f.Partitions[i]))
		spare = min(spare, f.spareCopies(&f.Partitions[i]))
	}
	have := fmt.Sprintf("Every partition has %s", count(replicas, "replica"))
	switch {
	case len(f.Partitions) == 0 || replicas < 1 || spare < 0:
		return ""
	case spare == 0 && replicas == 1:
		return have + ". If its node fails, its keys are unavailable."
	case spare == 0:
		return have + ". If any one node fails, some keys are unavailable."
	case f.survivesZones():
		return fmt.Sprintf("%s in several zones. A whole zone can fail and all keys stay available.", have)
	case spare == 1:
		return have + ". Any one node can fail and all keys stay available."
	}
	return fmt.Sprintf("%s. Any %d nodes can fail and all keys stay available.", have, spare)
}

// behindForSpace are the nodes whose replicas fall behind because their disks are nearly full, or have no room for a copy.
func (f *Facts) behindForSpace() []int {
	return f.nodesWhere(func(i int, n *Node) bool {
		return n.LacksForCopies > 0 ||
			n.diskLevel() > 1 && slices.ContainsFunc(f.Partitions, func(p Partition) bool { return slices.Contains(p.Behind, i) })
	})
}

// checkEquality finds partitions whose replicas differ.
func checkEquality(f *Facts) (Check, []Problem) {
	var damaged []int
	replicas := 0
	for i := range f.Nodes {
		if g := f.Nodes[i].Figures; g != nil && g.DamagedReplicas > 0 {
			damaged, replicas = append(damaged, i), replicas+g.DamagedReplicas
		}
	}
	var problems []Problem
	c := Check{Code: "replica_check", State: OK}
	if f.UnequalReplicas != nil {
		c.Summary = "all equal"
		if n := *f.UnequalReplicas; n > 0 {
			c.State, c.Summary = Warning, fmt.Sprintf("%s %s", count(n, "partition"), either(n == 1, "differs", "differ"))
			problems = append(problems, Problem{
				Code: "unequal_replicas", State: Warning,
				Summary: fmt.Sprintf("The replicas of %s are not equal.", count(n, "partition")),
				Effect:  "A reader may get another answer after the next change of leaders.",
				Steps: []Step{
					{Text: "Wait a minute. Where a majority of the replicas agree, the others are replaced, and this problem clears."},
					{Text: "If it remains, keep the data directories of all nodes, and follow \"Unequal replicas\" in docs/troubleshooting.md."},
					{Text: "Report it in both cases: it is a bug, or a disk or memory that changes data."},
				},
			})
		}
	}
	if replicas > 0 {
		names := list(f.names(damaged), "and")
		c.State, c.Summary = Warning, fmt.Sprintf("%s damaged", count(replicas, "replica"))
		problems = append(problems, Problem{
			Code: "damaged_replicas", State: Warning,
			Summary: fmt.Sprintf(either(len(damaged) == 1, "The disk of %s has damaged %s.", "The disks of %s have damaged %s."),
				names, count(replicas, "replica")),
			Effect: join("Damaged data is not served. A healthy replica replaces it. Where there is none, requests for the lost keys fail.",
				copyProgress(f)),
			Steps: []Step{
				{Text: "Start the nodes that are down, and wait until the replicas are copied."},
				{Text: "If it remains, don't wipe the disk of " + list(f.names(damaged), "or") + ". The only copy of other keys may be there. " +
					"Follow \"Damaged replicas\" in docs/troubleshooting.md."},
				{Text: "If no node has a healthy replica, \"ringkv lost\" shows which keys are lost everywhere, and how many of them " +
					"\"ringkv salvage\" would save. Read that first: \"ringkv lost --yes\" drops them permanently."},
				{Text: "If the problem clears and comes back on the same node, replace that disk."},
			},
		})
	}
	return c, problems
}
