package health

import (
	"fmt"
	"maps"
	"slices"
)

// checkMissingZones finds members without a zone beside others that have one.
func checkMissingZones(f *Facts) (Check, []Problem) {
	names := f.layout().Missing
	if len(names) == 0 {
		return Check{}, nil
	}
	one := len(names) == 1
	effect := fmt.Sprintf("Replicas are placed as if %s in a separate zone. The loss of the zone in which %s may make keys unavailable.",
		either(one, "it were", "they were"), either(one, "it runs", "one of them runs"))
	if f.ZonesPending {
		effect = "Replicas are spread over the zones only when every node has one. Until then, the loss of a zone may make keys unavailable."
	}
	return Check{}, []Problem{{
		Code: "missing_zone", State: Warning, Subject: subject(names),
		Summary: fmt.Sprintf("%s %s no zone, but other nodes have one.", list(names, "and"), have(len(names))),
		Effect:  effect,
		Steps: f.restartSteps(fmt.Sprintf("Restart %s with --zone (RINGKV_ZONE)%s. A node needs it at every start.", list(names, "and"),
			either(one, "", ", one at a time"))),
	}}
}

// checkVitalZones finds groups that the loss of one zone would stop, in a cluster that has enough zones and replicas to survive it.
func checkVitalZones(f *Facts) (Check, []Problem) {
	if !f.layout().Protects(f.Replicas) {
		return Check{}, nil
	}
	groups, byZone := f.dependent(f.expectedVoters())
	if len(groups) == 0 || f.ZonesPending { // checkMissingZones has said that
		return Check{}, nil
	}
	vital := slices.Sorted(maps.Keys(byZone))
	atLeast := either(len(f.down()) > 0, "at least ", "") // expectedVoters has counted these nodes as running
	var losses []string
	for _, zone := range vital[:min(len(vital), maxNames)] {
		losses = append(losses, fmt.Sprintf("The loss of zone %s would stop %s%s.", zone, atLeast, f.describeGroups(byZone[zone])))
	}
	cause, steps := f.whyDependent(groups, vital)
	return Check{}, []Problem{{
		Code: "vital_zone", State: Warning,
		Summary: fmt.Sprintf("%s %s on zone %s.", count(len(groups), "raft group"), either(len(groups) == 1, "depends", "depend"), list(vital, "or")),
		Effect:  join(join(losses...), cause),
		Steps:   steps,
	}}
}

// whyDependent says why groups depend on the vital zones, and what ends that.
func (f *Facts) whyDependent(groups []*Partition, vital []string) (cause string, steps []Step) {
	placedSo := func(p *Partition) bool { return len(VitalZones(f.placedVoter, p.Target)) > 0 }
	if !slices.ContainsFunc(groups, placedSo) {
		if down := f.awaitedNodes(groups); len(down) > 0 {
			return f.whyWaiting(down)
		}
		cause = "Their replicas are still being copied" + f.timeLeft() + "."
		if full := f.behindForSpace(); len(full) > 0 {
			cause = "Their replicas wait for disk space on " + list(f.names(full), "and") + "."
		}
		return cause, []Step{{Text: "Don't stop nodes in zone " + list(vital, "or") + " until the replicas have arrived."}}
	}
	names := f.layout().Names
	if f.layout().Unfit(f.Replicas) {
		return fmt.Sprintf("With %d replicas in %d zones, one zone always has half of the votes.", f.Replicas, len(names)), []Step{
			{Text: fmt.Sprintf(`Choose an odd number: "ringkv replicas %d" or "ringkv replicas %d".`, f.Replicas-1, f.Replicas+1)},
			{Text: "Or start a node in another zone."},
		}
	}
	for _, zone := range names {
		if !slices.ContainsFunc(f.Nodes, func(n Node) bool { return n.Zone == zone && !n.Draining && !n.Replaced }) {
			return f.whyUnused(zone)
		}
	}
	return "Too few nodes in the other zones take data.", []Step{
		{Text: `Start more nodes in the zones that have the fewest. "ringkv plan --add NAME=ZONE" warns if that is not enough.`},
	}
}

// awaitedNodes are the nodes that are down, and on which one of these groups should have a voter but has none.
func (f *Facts) awaitedNodes(groups []*Partition) []int {
	return f.nodesWhere(func(i int, n *Node) bool {
		return !n.Alive && slices.ContainsFunc(groups, func(p *Partition) bool { return slices.Contains(p.Target, i) && !p.votes(i) })
	})
}

// whyWaiting is whyDependent for groups whose new replicas belong on nodes that are down.
func (f *Facts) whyWaiting(down []int) (cause string, steps []Step) {
	names := list(f.names(down), "and")
	another := either(len(down) == 1, "another node"+inZoneOf(&f.Nodes[down[0]]), "other nodes in their zones")
	return fmt.Sprintf("Their replicas wait for %s, which %s down.", names, are(len(down))), []Step{{Text: fmt.Sprintf("Start %s, or %s.", names, another)}}
}

// whyUnused is whyDependent for a zone in which no node takes data.
func (f *Facts) whyUnused(zone string) (cause string, steps []Step) {
	steps = []Step{{Text: "Start another node in zone " + zone + "."}}
	if down := f.nodesWhere(func(_ int, n *Node) bool { return n.Zone == zone && !n.Draining }); len(down) > 0 {
		steps[0].Text = fmt.Sprintf("Start %s, or another node in zone %s.", list(f.names(down), "and"), zone)
		return fmt.Sprintf("Zone %s is down, so its replicas were placed in the other zones.", zone), steps
	}
	drained := f.names(f.nodesWhere(func(_ int, n *Node) bool { return n.Zone == zone && n.Alive }))
	for _, name := range drained[:min(len(drained), maxNames)] {
		steps = append(steps, Step{Text: "Or undo the drain of " + name + ".", Action: "drain " + name + " --undo"})
	}
	return fmt.Sprintf("All nodes of zone %s are drained or leaving.", zone), steps
}

// replaceZones is what to do before nodes that are down are removed, if too few zones have a running node. The removal alone
// would end all warnings, and the protection too.
func (f *Facts) replaceZones() []Step {
	layout := f.layout()
	lost := slices.DeleteFunc(slices.Clone(layout.Names), func(zone string) bool {
		return slices.ContainsFunc(f.Nodes, func(n Node) bool { return n.Zone == zone && n.Alive && !n.Draining })
	})
	if !layout.Protects(f.Replicas) || len(layout.Names)-len(lost) >= LeastZones {
		return nil
	}
	return []Step{{Text: "Before you remove a node, start one in zone " + list(lost, "or") + ", or in a new zone. " +
		"Otherwise the cluster survives no further loss of a zone."}}
}

// survivesZones reports whether every group keeps a majority of complete replicas without any one zone.
func (f *Facts) survivesZones() bool {
	layout := f.layout()
	groups, _ := f.dependent(f.isCopy)
	return layout.Protects(f.Replicas) && len(layout.Missing) == 0 && len(groups) == 0
}

// tooFewZones says which zones may not fail in a cluster that has too few zones or replicas for that; "" in any other.
func tooFewZones(f *Facts) string {
	_, byZone := f.dependent(f.expectedVoters())
	if len(byZone) == 0 || f.layout().Protects(f.Replicas) {
		return ""
	}
	return fmt.Sprintf("The loss of zone %s would make keys unavailable: surviving that takes %d zones and %d replicas.",
		list(slices.Sorted(maps.Keys(byZone)), "or"), LeastZones, LeastZones)
}

// dependent returns the groups that depend on a zone, in all and by zone. counts reports whether a voter counts as running. Groups
// without a majority are left to checkLeaders and checkMetadata.
func (f *Facts) dependent(counts func(p *Partition, node int) bool) (groups []*Partition, byZone map[string][]*Partition) {
	const left = -1 // in place of the index of a node that has left
	byZone = make(map[string][]*Partition)
	for _, p := range append(f.partitionsWhere(func(*Partition) bool { return true }), &f.Metadata) {
		if f.LostMajority(p) || p.abandoned() {
			continue
		}
		locate := func(node int) (string, bool) {
			if node == left {
				return "", false
			}
			return f.Nodes[node].Zone, counts(p, node)
		}
		var sets [][]int
		for _, s := range p.voterSets() {
			sets = append(sets, slices.Concat(s.nodes, slices.Repeat([]int{left}, s.left)))
		}
		vital := VitalZones(locate, sets...)
		if len(vital) > 0 {
			groups = append(groups, p)
		}
		for _, zone := range vital {
			byZone[zone] = append(byZone[zone], p)
		}
	}
	return groups, byZone
}

// expectedVoters counts the nodes that are down as running, since checkNodes says that no further one may fail.
func (f *Facts) expectedVoters() func(*Partition, int) bool {
	down := f.down()
	return func(_ *Partition, node int) bool { return f.Nodes[node].Alive || slices.Contains(down, node) }
}

func (f *Facts) placedVoter(node int) (zone string, runs bool) { return f.Nodes[node].Zone, true }

func (f *Facts) layout() ZoneLayout {
	return ZoneLayoutOf(f.Nodes, func(n *Node) (string, string) { return n.Name, n.Zone })
}

// describeGroups returns "3 of 64 partitions", "the metadata group", or both.
func (f *Facts) describeGroups(groups []*Partition) string {
	var parts []string
	if n := countIf(groups, func(p *Partition) bool { return p != &f.Metadata }); n > 0 {
		parts = append(parts, fmt.Sprintf("%d of %s", n, count(len(f.Partitions), "partition")))
	}
	if slices.Contains(groups, &f.Metadata) {
		parts = append(parts, "the metadata group")
	}
	return list(parts, "and")
}
