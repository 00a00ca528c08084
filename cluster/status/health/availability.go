package health

import (
	"fmt"
	"slices"
	"time"
)

// checkLeaders finds partitions whose keys can't be read or written.
func checkLeaders(f *Facts) (Check, []Problem) {
	var abandoned, lost, halted, electing []*Partition
	for i := range f.Partitions {
		switch p := &f.Partitions[i]; {
		case p.abandoned():
			abandoned = append(abandoned, p)
		case f.LostMajority(p):
			lost = append(lost, p)
		case p.Leader < 0 && f.onlyDamaged(p):
			halted = append(halted, p)
		case p.Leader < 0:
			electing = append(electing, p)
		}
	}
	all := len(f.Partitions)
	c := Check{"leaders", OK, fmt.Sprintf("%d of %s", all-len(abandoned)-len(lost)-len(halted)-len(electing), count(all, "partition"))}
	var problems []Problem
	if len(lost) > 0 {
		problems = append(problems, f.noQuorum(lost))
	}
	if len(abandoned) > 0 {
		problems = append(problems, f.noQuorumForGood(len(abandoned)))
	}
	if len(halted) > 0 {
		problems = append(problems, f.noHealthyLeader(halted))
	}
	if len(electing) > 0 {
		problems = append(problems, f.noLeader(len(electing)))
	}
	return c, problems
}

// noQuorum is the problem of partitions that have lost the majority of their replicas.
func (f *Facts) noQuorum(lost []*Partition) Problem {
	down := f.downVoters(lost)
	names, all := f.names(down), len(f.Partitions)
	p := Problem{
		Code: "no_quorum", State: Outage, Subject: subject(names), Since: f.majorityLostAt(lost),
		Summary: fmt.Sprintf("%d of %s %s unavailable because %s %s down.", len(lost), count(all, "partition"), are(len(lost)), list(names, "and"), are(len(down))),
		Effect: fmt.Sprintf("%s No data is lost if the %s of %s %s intact.",
			share(len(lost), all), either(len(down) == 1, "disk", "disks"), list(names, "and"), are(len(down))),
	}
	p.Steps = []Step{
		{Text: f.whichToStart(lost, down)},
		{Text: fmt.Sprintf("Don't remove %s or wipe %s. The newest writes may be only there.",
			either(len(down) == 1, "it", "them"), either(len(down) == 1, "its disk", "their disks"))},
	}
	if s := f.cutOff(down); s != "" {
		p.Steps = append(p.Steps, Step{Text: s})
	}
	p.Steps = append(p.Steps, Step{Text: fmt.Sprintf("If %s permanently lost, save the rest with \"ringkv salvage\", as \"Majority lost\" in docs/troubleshooting.md says.",
		either(len(down) == 1, "its disk is", "their disks are"))})
	return p
}

// noQuorumForGood is the problem of partitions whose nodes were replaced although they were needed.
func (f *Facts) noQuorumForGood(n int) Problem {
	return Problem{
		Code: "no_quorum", State: Outage,
		Summary: fmt.Sprintf("%d of %s %s unavailable because nodes with replicas were replaced.", n, count(len(f.Partitions), "partition"), are(n)),
		Effect:  share(n, len(f.Partitions)) + " No majority can return.",
		Steps:   []Step{{Text: "Save what is left with \"ringkv salvage\", as \"Majority lost\" in docs/troubleshooting.md says."}},
	}
}

// whichToStart names the nodes of which each one brings all lost partitions back, or else all that are down.
func (f *Facts) whichToStart(lost []*Partition, down []int) string {
	switch names := f.names(f.enoughToStart(lost, down)); len(names) {
	case 0:
		return fmt.Sprintf("Start %s. Each one makes more keys available.", list(f.names(down), "and"))
	case 1:
		return fmt.Sprintf("Start %s. That makes all keys available within seconds.", names[0])
	default:
		return fmt.Sprintf("Start %s. %s makes all keys available within seconds.", list(names, "or"), either(len(names) == 2, "Either one", "Any one of them"))
	}
}

// cutOff says that this node may be the one without a connection, if it misses half of the others or more.
func (f *Facts) cutOff(down []int) string {
	if f.Self < 0 || 2*len(down) < len(f.Nodes) {
		return ""
	}
	name := f.Nodes[f.Self].Name
	return fmt.Sprintf("If %s, %s is cut off: check its network, and ask another node.", either(len(down) == 1, "it runs", "they run"), name)
}

// noLeader is the problem of partitions that elect a leader, or can't.
func (f *Facts) noLeader(n int) Problem {
	p := Problem{
		Code: "no_leader", State: Outage,
		Summary: fmt.Sprintf("%d of %s %s no leader right now.", n, count(len(f.Partitions), "partition"), have(n)),
		Effect:  share(n, len(f.Partitions)) + " That lasts until a leader is elected, usually less than 3 seconds.",
		Steps:   []Step{{Text: "Wait a few seconds. Clients retry their requests meanwhile."}},
	}
	silent := f.silent()
	last := "If it lasts, check the network between the nodes."
	if len(silent) > 0 {
		last = fmt.Sprintf("If it lasts, look at %s, which %s not answer.", list(f.names(silent), "and"), either(len(silent) == 1, "does", "do"))
	}
	p.Steps = append(p.Steps, Step{Text: last})
	return p
}

// noHealthyLeader is the problem of partitions without a leader whose running replicas are all damaged. No election ends it.
func (f *Facts) noHealthyLeader(halted []*Partition) Problem {
	n := len(halted)
	p := Problem{
		Code: "no_leader", State: Outage,
		Summary: fmt.Sprintf("%d of %s %s no leader, and the replicas that run are damaged.", n, count(len(f.Partitions), "partition"), have(n)),
		Effect:  share(n, len(f.Partitions)),
	}
	if down := f.downVoters(halted); len(down) > 0 {
		p.Steps = []Step{f.keepLastCopy(down)}
	}
	p.Steps = append(p.Steps, Step{Text: "If it lasts, follow \"Damaged replicas\" in docs/troubleshooting.md."})
	return p
}

// keepLastCopy is what to do about nodes that are down while the running replicas of their partitions are damaged.
func (f *Facts) keepLastCopy(down []int) Step {
	one := len(down) == 1
	return Step{Text: fmt.Sprintf("Start %s with %s. Don't remove %s or wipe %s. The only healthy replicas may be there.", list(f.names(down), "and"),
		either(one, "its data directory", "their data directories"), either(one, "it", "them"), either(one, "its disk", "their disks"))}
}

// checkRestore finds a restore that has not ended. There is no check of it while there is none.
func checkRestore(f *Facts) (Check, []Problem) {
	if !f.anyNode(func(n *Figures) bool { return n.Restoring }) {
		return Check{}, nil
	}
	return Check{"restore", Outage, "not complete"}, []Problem{{
		Code: "restoring", State: Outage, Summary: "A backup is being restored.", Effect: "Keys and locks can't be used until it is complete.",
		Steps: []Step{
			{Text: "Wait until \"ringkv restore\" ends. If it was interrupted, run it again with the same backup."},
			{Text: "Or cancel it with \"ringkv restore --undo\", which deletes the keys restored so far."},
		},
	}}
}

// checkNodes finds nodes that are down, or do not answer. If keys are unavailable because of them, checkLeaders has said so.
func checkNodes(f *Facts) (Check, []Problem) {
	down, silent := f.down(), f.silent()
	alive := countIf(f.Nodes, func(n Node) bool { return n.Alive })
	c := Check{"nodes", OK, fmt.Sprintf("%d of %d answer", alive-len(silent), alive+len(down))} // without those that were drained and stopped
	var problems []Problem
	if len(down) > 0 {
		problems = append(problems, f.nodesDown(down))
	}
	if len(silent) > 0 {
		names := f.names(silent)
		problems = append(problems, Problem{
			Code: "node_silent", State: Warning, Subject: subject(names),
			Summary: fmt.Sprintf("%s %s not answer in time.", list(names, "and"), either(len(names) == 1, "does", "do")),
			Effect: join("Requests may take longer. Others take over "+either(len(names) == 1, "its", "their")+" leaderships if that lasts.",
				copyProgress(f)),
			Steps: []Step{{Text: "Look at the load, the disk and the log of " + list(names, "and") + "."}},
		})
	}
	return c, problems
}

// nodesDown is the problem of nodes that are down.
func (f *Facts) nodesDown(down []int) Problem {
	names := f.names(down)
	one := len(down) == 1
	p := Problem{Code: "node_down", State: Warning, Subject: subject(names), Summary: fmt.Sprintf("%s %s down.", list(names, "and"), are(len(down)))}
	for _, i := range down {
		if seen := f.Nodes[i].LastSeen; !seen.IsZero() && (p.Since.IsZero() || seen.Before(p.Since)) {
			p.Since = seen
		}
	}
	if f.available() && !f.isStandby() {
		p.Summary += " All keys are available and no data is lost."
	}
	p.Effect = f.rebuilding(down)
	damaged := f.partitionsWhere(f.onlyDamaged)
	needed := f.downVoters(damaged)
	if len(needed) > 0 {
		p.Effect = fmt.Sprintf("%s %s no healthy replica that runs, so requests for damaged keys fail.", count(len(damaged), "partition"), have(len(damaged)))
		p.Steps = append(p.Steps, f.keepLastCopy(needed))
	}
	if n, left := f.fragile(); n > 0 {
		p.Steps = append(p.Steps, Step{Text: fmt.Sprintf("Don't stop another node yet. %s %s only %s left and %s.",
			count(n, "partition"), have(n), count(left, "replica"), either(left == 1, "needs it", either(n == 1, "needs all of them", "need all of them")))})
	}
	p.Steps = append(p.Steps, Step{Text: f.findOutWhy(down)})
	if f.metadataLost() || slices.ContainsFunc(f.Partitions, func(p Partition) bool { return f.LostMajority(&p) }) {
		return p // checkMetadata or checkLeaders has said that they are needed
	}
	spare := slices.DeleteFunc(slices.Clone(down), func(i int) bool { return slices.Contains(needed, i) })
	if len(spare) > 0 {
		p.Steps = append(p.Steps, f.replaceZones()...)
	}
	for _, i := range spare[:min(len(spare), maxNames)] {
		name := f.Nodes[i].Name
		p.Steps = append(p.Steps, Step{Text: fmt.Sprintf("If %s won't come back, remove it.", either(one, "it", name)), Action: "remove " + name})
	}
	return p
}

// available reports whether all keys can be read and written, as far as replicas matter.
func (f *Facts) available() bool {
	return !slices.ContainsFunc(f.Partitions, func(p Partition) bool { return p.Leader < 0 || f.LostMajority(&p) || f.onlyDamaged(&p) })
}

// fragile counts the available partitions that lose their majority or their last copy with the next replica, and have the fewest left.
func (f *Facts) fragile() (partitions, left int) {
	for i := range f.Partitions {
		p := &f.Partitions[i]
		switch n, spare := p.weakest(func(i int) bool { return f.isCopy(p, i) }); {
		case n == 0 || f.LostMajority(p) || spare > 0:
		case partitions == 0 || n < left:
			partitions, left = 1, n
		case n == left:
			partitions++
		}
	}
	return partitions, left
}

// rebuilding says what happens to the replicas of nodes that are down. Only a group with a majority can replace one.
func (f *Facts) rebuilding(down []int) string {
	missing, moved, stuck := 0, 0, f.metadataLost()
	for i := range f.Partitions {
		p := &f.Partitions[i]
		short := max(f.Replicas-f.current(p), 0)
		missing += short
		switch {
		case f.LostMajority(p) || p.abandoned():
			stuck = true
		case f.running(p.Target) == len(p.Target):
			moved += short
		}
	}
	its := either(len(down) == 1, "Its", "Their")
	switch {
	case missing == 0 && f.available():
		return its + " replicas were rebuilt on other nodes."
	case missing == 0:
		return ""
	case moved > 0:
		return fmt.Sprintf("%s replicas are being rebuilt on other nodes: %s %s to come%s.", its, fmt.Sprint(moved), are(moved), f.timeLeft())
	}
	text := fmt.Sprintf("%s %s missing until %s back.", count(missing, "replica"), are(missing), either(len(down) == 1, "it is", "they are"))
	if f.takers() >= f.Replicas && !stuck {
		text += " If that takes minutes, other nodes replace them."
	}
	return text
}

func (f *Facts) timeLeft() string {
	if f.SecondsLeft <= 0 {
		return ""
	}
	return ", about " + about(time.Duration(f.SecondsLeft*float64(time.Second))) + " left"
}

func (f *Facts) findOutWhy(down []int) string {
	if len(down) > 1 {
		return fmt.Sprintf("Find out why %s stopped. Once started, they rejoin by themselves.", list(f.names(down), "and"))
	}
	n := &f.Nodes[down[0]]
	seen := "It is at " + n.HTTP + "."
	if !n.LastSeen.IsZero() {
		seen = fmt.Sprintf("It was last seen %s ago at %s.", about(f.Now.Sub(n.LastSeen)), n.HTTP)
	}
	return fmt.Sprintf("Find out why %s stopped. %s Once started, it rejoins by itself.", n.Name, seen)
}
