package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/units"
)

const (
	// diskSoon is how early a disk that fills up is a problem, if its pace was measured for an hour.
	diskSoon = 3 * 24 * time.Hour
	// trendReach is how many times its own length a shorter measurement looks ahead.
	trendReach = 12
	// shortestTrend is the least time over which a node measures that pace.
	shortestTrend = 10 * time.Minute
	// certificateSoon is how early the expiry of a certificate is a problem.
	certificateSoon = 14 * 24 * time.Hour
)

// checkDisks finds disks that are nearly full, or will be soon.
func checkDisks(f *Facts) (Check, []Problem) {
	c := Check{Code: "disk_space", State: OK}
	var fullest *Node
	refusing := f.refusesPuts()
	low := alike{summary: "The disks of %s are nearly full.", effect: f.effectOfLowDisks(refusing), steps: f.moreSpaceOnMany()}
	filling := alike{summary: "The disks of %s will be full within 3 days.", effect: "That is at the recent pace. Clients are not affected yet.", steps: f.moreSpaceOnMany()}
	for i := range f.Nodes {
		n := &f.Nodes[i]
		g := n.Figures
		switch {
		case g == nil:
			continue
		case g.DiskLevel > 0:
			low.add(diskLow(f, i, refusing))
		case g.DiskFullIn > 0 && g.DiskFullIn < horizon(g.DiskTrend):
			filling.add(diskFillsUp(f, n))
		}
		if fullest == nil || g.DiskFree < fullest.Figures.DiskFree {
			fullest = n
		}
	}
	switch problems := slices.Concat(low.problems, filling.problems); {
	case len(problems) > 0:
		c.Summary = "low on " + list(subjects(problems), "and")
	case fullest != nil:
		c.Summary = fmt.Sprintf("least free: %s, %s", fullest.Name, units.FormatBytes(fullest.Figures.DiskFree))
	}
	return c, slices.Concat(low.grouped(), filling.grouped())
}

// effectOfLowDisks is what many disks that are nearly full mean for clients.
func (f *Facts) effectOfLowDisks(refusing int) string {
	if refusing == 0 {
		return "Other nodes lead their partitions, and clients are not affected."
	}
	deletes := !slices.ContainsFunc(f.Nodes, func(n Node) bool { return n.diskLevel() > 2 })
	return f.putsRefused(refusing, deletes)
}

func (f *Facts) putsRefused(partitions int, deletes bool) string {
	return fmt.Sprintf("Puts to %d of %s are refused, because too few of their nodes have space. %s work.",
		partitions, count(len(f.Partitions), "partition"), either(deletes, "Reads and deletes", "Reads"))
}

// horizon is how far a pace that was measured over trend looks ahead. A few busy minutes say nothing about tomorrow.
func horizon(trend time.Duration) time.Duration {
	if trend >= time.Hour {
		return diskSoon
	}
	return trendReach * max(trend, shortestTrend)
}

// diskFillsUp is the problem of a node whose free space falls steadily.
func diskFillsUp(f *Facts, n *Node) Problem {
	g := n.Figures
	pace := "the pace of the last " + either(g.DiskTrend >= time.Hour, "hour", about(g.DiskTrend))
	p := Problem{
		Code: "disk_space", State: Warning, Subject: n.Name,
		Summary: fmt.Sprintf("The disk of %s will be full in about %s.", n.Name, about(g.DiskFullIn)),
		Effect:  fmt.Sprintf("That is at %s: %s are free. Clients are not affected yet.", pace, units.FormatBytes(g.DiskFree)),
		Steps:   f.moreSpace(n),
	}
	if grown := max(0, g.DataGrowth); grown < g.DiskUsed/4 {
		p.Steps = slices.Insert(p.Steps, 0, Step{Text: fmt.Sprintf(
			"Look for other files that grow on that disk. It lost %s in that time, but the data of %s grew by only %s.",
			units.FormatBytes(g.DiskUsed), n.Name, units.FormatBytes(grown))})
	}
	return p
}

// diskLow is the problem of a node that restricts itself because its disk is nearly full.
func diskLow(f *Facts, node, refusing int) Problem {
	n := &f.Nodes[node]
	g := n.Figures
	p := Problem{
		Code: "disk_space", State: Warning, Subject: n.Name, Since: g.DiskSince,
		Summary: fmt.Sprintf("The disk of %s is nearly full: %s are free.", n.Name, units.FormatBytes(g.DiskFree)),
		Effect:  "Other nodes lead its partitions now, and clients are not affected.",
		Steps:   f.moreSpace(n),
	}
	if f.leads(node) > 0 {
		p.Effect = "It hands the partitions that it leads over to other nodes, and clients are not affected."
	}
	if g.DiskLevel > 1 {
		p.Effect = "Its replicas fall behind, and can't replace those of another node."
	}
	if refusing > 0 {
		p.State = Outage
		p.Effect = f.putsRefused(refusing, g.DiskLevel <= 2)
	}
	return p
}

// refusesPuts counts the partitions that take no puts, because too few of their replicas have space.
func (f *Facts) refusesPuts() int {
	return countIf(f.Partitions, func(p Partition) bool {
		low := countIf(p.Voters, func(v int) bool { return f.Nodes[v].Alive && f.Nodes[v].diskLevel() > 0 })
		stores := func(v int) bool { return f.Nodes[v].Alive && f.Nodes[v].diskLevel() < 2 }
		return !f.LostMajority(&p) && (RefusesPuts(len(p.Voters), low, countIf(p.Voters, stores)) || !p.hasMajority(stores))
	})
}

// diskLevel is Figures.DiskLevel, and 0 for a node without figures.
func (n *Node) diskLevel() int {
	if n.Figures == nil {
		return 0
	}
	return n.Figures.DiskLevel
}

// RefusesPuts reports whether a partition takes no puts: half of its replicas or more are low on space, so that its leader refuses them, or
// no majority stores them. low and stores count replicas that run: those of nodes with a DiskLevel above 0, and with one below 2.
func RefusesPuts(replicas, low, stores int) bool { return 2*low >= replicas || 2*stores <= replicas }

func subjects(problems []Problem) []string {
	out := make([]string, len(problems))
	for i := range problems {
		out[i] = problems[i].Subject
	}
	return out
}

// checkFsync finds disks that sync slowly.
func checkFsync(f *Facts) (Check, []Problem) {
	slow := alike{
		summary: "%s are slow: their fsyncs take long.", effect: "Writes may wait for their disks. No data is at risk.",
		steps: []Step{{Text: "Look at what their disks have in common, such as a storage system, a limit on operations, or the load."}},
	}
	slowest := -1
	for i := range f.Nodes {
		n := &f.Nodes[i]
		if n.Figures == nil || n.Figures.Fsync == 0 {
			continue
		}
		if slowest < 0 || n.Figures.Fsync > f.Nodes[slowest].Figures.Fsync {
			slowest = i
		}
		if !n.Figures.FsyncSlowSince.IsZero() {
			slow.add(slowFsync(f, i))
		}
	}
	c := Check{Code: "fsync", State: OK}
	if slowest >= 0 {
		c.Summary = fmt.Sprintf("slowest: %s, %s", f.Nodes[slowest].Name, millis(f.Nodes[slowest].Figures.Fsync))
	}
	return c, slow.grouped()
}

func slowFsync(f *Facts, node int) Problem {
	n := &f.Nodes[node]
	g := n.Figures
	led := f.leads(node)
	p := Problem{
		Code: "slow_fsync", State: Warning, Subject: n.Name, Since: g.FsyncSlowSince,
		Summary: fmt.Sprintf("%s is slow: its fsyncs take up to %s.", n.Name, millis(g.Fsync)),
		Effect:  fmt.Sprintf("Writes to the %s that it leads may wait for its disk. No data is at risk.", count(led, "partition")),
	}
	if led == 0 {
		p.Effect = "It leads no partition, so writes wait for it only if another replica is missing. No data is at risk."
	}
	if times := int(g.Fsync / max(g.FsyncUsual, 1)); g.FsyncUsual > 0 && times > 1 {
		p.Summary = fmt.Sprintf("%s is slow: its fsyncs take %d times as long as usual, up to %s.", n.Name, times, millis(g.Fsync))
	}
	p.Steps = []Step{{Text: fmt.Sprintf("Look at its disk, and at what else uses it. The machine is %s.", n.HTTP)}}
	p.Steps = append(p.Steps, f.drainSteps(node, "If that lasts, drain "+n.Name+". Its leaders move within seconds, its replicas later.")...)
	return p
}

// checkWrites finds nodes that refused writes in the last minute.
func checkWrites(f *Facts) (Check, []Problem) {
	var refusing []int
	var last, since time.Time
	writes, known := 0, false
	for i := range f.Nodes {
		g := f.Nodes[i].Figures
		if g == nil {
			continue
		}
		known = true
		if g.LastRefused.After(last) {
			last = g.LastRefused
		}
		if g.RefusedWrites > 0 {
			refusing, writes = append(refusing, i), writes+g.RefusedWrites
			if since.IsZero() || g.RefusedSince.Before(since) {
				since = g.RefusedSince
			}
		}
	}
	c := Check{Code: "refused_writes", State: OK}
	switch {
	case writes > 0:
		c.State, c.Summary = Warning, fmt.Sprintf("%d in the last minute", writes)
	case !last.IsZero():
		c.Summary = "none for " + about(f.Now.Sub(last))
	case known:
		c.Summary = "none in the last hour"
	}
	if writes == 0 {
		return c, nil
	}
	names := f.names(refusing)
	p := Problem{
		Code: "refused_writes", State: Warning, Subject: subject(names), Since: since,
		Summary: fmt.Sprintf("%s refused %s in the last minute.", list(names, "and"), count(writes, "write")),
		Effect:  "They had no effect, and clients were told so. Programs that don't retry them have lost them.",
		Steps: []Step{
			{Text: "Look at the other problems here: a refused write is usually their effect."},
			{Text: "If there are none, the nodes are overloaded: send less, or add a node."},
			{Text: "Another node does not help if transactions wait for the same keys: give hot keys that change together one {tag}."},
		},
	}
	if f.isStandby() {
		p.Steps = []Step{{Text: "A standby takes no writes until it is promoted. Point the programs that write to it at the source."}}
	}
	return c, []Problem{p}
}

// checkCertificates finds HTTPS certificates that expire soon.
func checkCertificates(f *Facts) (Check, []Problem) {
	c := Check{Code: "certificates", State: OK}
	renew := []Step{{Text: "Replace the files of --tls-cert and --tls-key on them. The nodes read them again by themselves."}}
	expiring := alike{summary: "The HTTPS certificates of %s expire within 14 days.", effect: "Clients refuse to connect to them afterwards.", steps: renew}
	expired := alike{summary: "The HTTPS certificates of %s have expired.", effect: "Clients refuse to connect to them.", steps: renew}
	soonest := time.Duration(-1)
	for i := range f.Nodes {
		n := &f.Nodes[i]
		if n.Figures == nil || n.Figures.CertificateExpiry.IsZero() {
			continue
		}
		left := max(0, n.Figures.CertificateExpiry.Sub(f.Now))
		if soonest < 0 || left < soonest {
			soonest = left
		}
		if left >= certificateSoon {
			continue
		}
		if p := certificateExpires(n, left); left == 0 {
			expired.add(p)
		} else {
			expiring.add(p)
		}
	}
	switch {
	case soonest == 0:
		c.Summary = "expired"
	case soonest > 0:
		c.Summary = "valid for " + about(soonest)
	}
	return c, slices.Concat(expired.grouped(), expiring.grouped())
}

func certificateExpires(n *Node, left time.Duration) Problem {
	p := Problem{
		Code: "certificate", State: Warning, Subject: n.Name, Since: n.Figures.CertificateExpiry.Add(-certificateSoon),
		Summary: fmt.Sprintf("The HTTPS certificate of %s expires in %s.", n.Name, about(left)),
		Effect:  "Clients refuse to connect to it afterwards.",
		Steps:   []Step{{Text: "Replace the files of --tls-cert and --tls-key on " + n.Name + ". The node reads them again by itself."}},
	}
	if left == 0 {
		p.State, p.Since = Outage, n.Figures.CertificateExpiry
		p.Summary = fmt.Sprintf("The HTTPS certificate of %s has expired.", n.Name)
		p.Effect = "Clients refuse to connect to it."
	}
	return p
}

// checkVersions finds out whether all nodes run the same build.
func checkVersions(f *Facts) (Check, []Problem) {
	var versions []string
	nodes := make(map[string][]int)
	for i := range f.Nodes {
		v := f.Nodes[i].Version
		if v == "" {
			continue // it does not answer
		}
		if nodes[v] == nil {
			versions = append(versions, v)
		}
		nodes[v] = append(nodes[v], i)
	}
	slices.SortStableFunc(versions, func(a, b string) int { return len(nodes[b]) - len(nodes[a]) })
	c := Check{Code: "versions", State: OK}
	if len(versions) == 1 {
		c.Summary = "all " + versions[0]
	}
	if len(versions) < 2 {
		return c, nil
	}
	c.State, c.Summary = Warning, fmt.Sprintf("%d different ones", len(versions))
	var others []int
	for _, v := range versions[1:] {
		others = append(others, nodes[v]...)
	}
	slices.Sort(others)
	return c, []Problem{{
		Code: "mixed_versions", State: Warning,
		Summary: fmt.Sprintf("%s %s another version of ringkv than the other nodes.", list(f.names(others), "and"), either(len(others) == 1, "runs", "run")),
		Effect:  fmt.Sprintf("Clients are not affected. New features wait until all nodes run the same build. Most run %s.", versions[0]),
		Steps:   f.restartSteps("Finish the upgrade: restart the nodes one by one with the new build, as docs/upgrades.md says."),
	}}
}
