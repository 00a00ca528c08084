package health

import (
	"fmt"
	"time"
)

// Sickness is why a node gives its leaderships away: it is much worse than most other nodes. The figures of one cause are set.
type Sickness struct {
	Fsync, OthersFsync time.Duration // the median
	Late, OthersLate   float64       // share of the probes that were late or lost
	Deposed            int           // times that it lost leaderships within a minute

	// Probation is how long it must still be well. It is 0 while the cause lasts.
	Probation time.Duration
}

// checkLossy finds nodes that are sick with a lossy network. They are reported before the missing replicas that they cause.
func checkLossy(f *Facts) (Check, []Problem) {
	return Check{}, f.sickNodes(func(s *Sickness) bool { return s.Late > 0 })
}

// checkSick finds the other sick nodes. Its check names all. There is none without them.
func checkSick(f *Facts) (Check, []Problem) {
	names := f.names(f.nodesWhere(func(_ int, n *Node) bool { return f.isSick(n) }))
	return Check{Code: "sick_nodes", State: Warning, Summary: list(names, "and")}, f.sickNodes(func(s *Sickness) bool { return s.Late == 0 })
}

func (f *Facts) isSick(n *Node) bool { return n.Sick != nil && (n.Alive || f.onlySeemsDown(n)) }

// sickNodes returns the problems of the sick nodes that match, grouped by their cause.
func (f *Facts) sickNodes(match func(*Sickness) bool) (problems []Problem) {
	var causes []string
	groups := make(map[string]*alike)
	for _, i := range f.nodesWhere(func(_ int, n *Node) bool { return f.isSick(n) && match(n.Sick) }) {
		many := f.manySick(f.Nodes[i].Sick)
		if groups[many.summary] == nil {
			causes, groups[many.summary] = append(causes, many.summary), many
		}
		groups[many.summary].add(sickNode(f, i))
	}
	for _, cause := range causes {
		problems = append(problems, groups[cause].grouped()...)
	}
	return problems
}

// manySick returns the words for many nodes that are sick like this.
func (f *Facts) manySick(s *Sickness) *alike {
	const handOver = "They hand over the partitions that other replicas can lead. No data is at risk."
	if s.Probation > 0 {
		wait := Step{Text: "Wait. They get their leaderships back if they stay healthy."}
		return &alike{summary: "%s were degraded, and are on probation.", effect: handOver, steps: []Step{wait}}
	}
	a := &alike{summary: "%s are degraded by lost elections.", effect: handOver}
	switch {
	case s.Fsync > 0:
		a.summary = "%s are degraded by slow disks."
	case s.Late > 0:
		a.summary = "%s are degraded by a lossy network."
	}
	if slowed := countIf(f.Partitions, func(p Partition) bool { return f.isSlowed(&p) }); slowed > 0 {
		a.effect = fmt.Sprintf("All clients wait for degraded nodes in %d of %s, where the healthy replicas are not a majority. No data is at risk.",
			slowed, count(len(f.Partitions), "partition"))
	}
	a.steps = []Step{{Text: "Look at what they have in common, such as a zone, a switch or a storage system."}}
	return a
}

// onlySeemsDown reports whether a node that is not alive may have lost only messages: it is known to, and had a stream just now.
func (f *Facts) onlySeemsDown(n *Node) bool {
	return n.Sick.Late > 0 && (n.LastSeen.IsZero() || f.Now.Sub(n.LastSeen) < 30*time.Second)
}

// isSlow reports whether a node is sick now. A node on probation is not slow.
func (f *Facts) isSlow(node int) bool {
	return f.Nodes[node].Sick != nil && f.Nodes[node].Sick.Probation == 0
}

// isSlowed reports whether a partition is available, and every majority of it has a slow node.
func (f *Facts) isSlowed(p *Partition) bool {
	return !f.LostMajority(p) && !p.hasMajority(func(i int) bool { return f.Nodes[i].Alive && !f.isSlow(i) })
}

// slowedBy counts the slowed partitions on a slow node.
func (f *Facts) slowedBy(node int) int {
	return countIf(f.Partitions, func(p Partition) bool { return f.isSlow(node) && p.votes(node) && f.isSlowed(&p) })
}

func sickNode(f *Facts, node int) Problem {
	n := &f.Nodes[node]
	s := n.Sick
	p := Problem{
		Code: "sick_node", State: Warning, Subject: n.Name,
		Effect: "It leads no partition, so only its own clients wait for it while the other replicas run. No data is at risk.",
	}
	switch led, slowed := f.leads(node), f.slowedBy(node); {
	case slowed > 0:
		p.Effect = fmt.Sprintf("All clients wait for it in %d of %s, where the healthy replicas are not a majority. No data is at risk.",
			slowed, count(len(f.Partitions), "partition"))
	case led > 0:
		p.Effect = fmt.Sprintf("It still leads %s, and hands over those that another replica can lead. No data is at risk.", count(led, "partition"))
	}
	var cause, look string
	switch {
	case s.Fsync > 0:
		cause, look = "a slow disk", "Look at its disk, and at what else uses it."
		p.Summary = fmt.Sprintf("its fsyncs take %s, and those of the other nodes %s", millis(s.Fsync), millis(s.OthersFsync))
	case s.Late > 0:
		cause, look = "a lossy network", "Look at its network for lost packets, and at whether its process gets enough CPU."
		p.Summary = fmt.Sprintf("%.0f %% of its messages are late or lost, and %.0f %% of those of the other nodes", 100*s.Late, 100*s.OthersLate)
	default:
		cause, look = "lost elections", "Look for what stalls its process: swapping, a limit on its CPU, or a disk that hangs."
		p.Summary = fmt.Sprintf("other nodes had to replace it as a leader %s within a minute", count(s.Deposed, "time"))
	}
	if s.Probation > 0 {
		p.Summary = fmt.Sprintf("%s was degraded by %s, and is on probation.", n.Name, cause)
		p.Steps = []Step{{Text: fmt.Sprintf("Wait. It gets its leaderships back if it stays healthy for another %s.", about(s.Probation))}}
		return p
	}
	p.Summary = fmt.Sprintf("%s is degraded by %s: %s.", n.Name, cause, p.Summary)
	p.Steps = []Step{{Text: fmt.Sprintf("%s The machine is %s.", look, n.HTTP)}}
	p.Steps = append(p.Steps, f.drainSteps(node, "If that lasts, drain "+n.Name+", so that its replicas move as well.")...)
	return p
}
