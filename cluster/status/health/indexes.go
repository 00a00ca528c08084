package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
)

const (
	// refusalLimit is for how much of the last half minute an index may refuse queries. A leader that lacks it hands over within two seconds.
	refusalLimit = 6 * time.Second
	// stallLimit is how long a first build may stand still.
	stallLimit = 5 * time.Minute
)

// checkIndexes finds field indexes that refuse queries after they have been ready, those that would after one stop, and first builds that
// stand still. The cause is usually a node, and concerns all its indexes, so each kind is one problem. A cluster without indexes does not
// list this check.
func checkIndexes(f *Facts) (Check, []Problem) {
	if len(f.Indexes) == 0 {
		return Check{}, nil
	}
	var unavailable, stalled indexTrouble
	building := 0
	for i := range f.Indexes {
		x := &f.Indexes[i]
		if len(x.Building) > 0 {
			building++
		}
		for node := range f.Nodes {
			p, lacks := x.Building[f.Nodes[node].Name]
			switch {
			case !lacks:
			case x.HasBeenReady && f.refusesQueries(node, x, p):
				unavailable.add(x.Name, node, p, p.RefusingFor)
			case !x.HasBeenReady && p.StalledFor >= stallLimit:
				stalled.add(x.Name, node, p, p.StalledFor)
			}
		}
	}
	summary := fmt.Sprintf("%d of %d ready", len(f.Indexes)-building, len(f.Indexes))
	var problems []Problem
	if len(unavailable.names) > 0 {
		summary += fmt.Sprintf(", %d unavailable", len(unavailable.names))
		problems = append(problems, indexUnavailable(f, &unavailable))
	}
	if risk := f.findIndexRisk(f.neededIndexes(unavailable.names...)); risk.partitions > 0 {
		summary += fmt.Sprintf(", %d at risk", len(risk.names))
		problems = append(problems, indexAtRisk(f, &risk))
	}
	if len(stalled.names) > 0 {
		summary += fmt.Sprintf(", %d stalled", len(stalled.names))
		problems = append(problems, indexStalled(f, &stalled))
	}
	return Check{Code: "indexes", State: OK, Summary: summary}, problems
}

// refusesQueries reports whether a node that lacks an index makes its queries fail, and not just for a handover. If a leadership moves
// between such nodes, each of them refuses only briefly, so the refusals of all nodes count.
func (f *Facts) refusesQueries(node int, x *fieldindex.Status, p fieldindex.Progress) bool {
	if p.Unknown {
		return f.leadsAny(node, ring.WithPrefix(x.Prefix, len(f.Partitions)))
	}
	return p.RefusingFor >= refusalLimit || p.Refusals.JustNow() && x.Refusals.Total() >= refusalLimit
}

// leadsAny reports whether a node leads one of the partitions that match.
func (f *Facts) leadsAny(node int, match func(ring.PartitionID) bool) bool {
	for i := range f.Partitions {
		if f.Partitions[i].Leader == node && match(ring.PartitionID(i)) {
			return true
		}
	}
	return false
}

// indexTrouble is the indexes that have one kind of problem, and the nodes that cause it.
type indexTrouble struct {
	names []string
	// nodes has the progress of each node with its least advanced index. The keys are indexes in Facts.Nodes.
	nodes   map[int]fieldindex.Progress
	longest time.Duration
}

func (t *indexTrouble) add(name string, node int, p fieldindex.Progress, lasted time.Duration) {
	if !slices.Contains(t.names, name) {
		t.names = append(t.names, name)
	}
	if t.nodes == nil {
		t.nodes = make(map[int]fieldindex.Progress)
	}
	if other, ok := t.nodes[node]; !ok || p.Unknown || p.Percent < other.Percent {
		t.nodes[node] = p
	}
	t.longest = max(t.longest, lasted)
}

// nodeNames returns the names of the nodes that cause the trouble.
func (t *indexTrouble) nodeNames(f *Facts) []string {
	return f.names(f.nodesWhere(func(i int, _ *Node) bool {
		_, ok := t.nodes[i]
		return ok
	}))
}

// since is zero if no node knows when the trouble began.
func (t *indexTrouble) since(f *Facts) time.Time {
	if t.longest == 0 {
		return time.Time{}
	}
	return f.Now.Add(-t.longest)
}

func indexUnavailable(f *Facts, t *indexTrouble) Problem {
	nodes, one := t.nodeNames(f), len(t.names) == 1
	p := Problem{
		Code: "index_unavailable", State: Warning, Subject: subject(nodes), Since: t.since(f),
		Summary: fmt.Sprintf(either(one, "The index %s refuses queries.", "The indexes %s refuse queries."), list(t.names, "and")),
		Effect: fmt.Sprintf("Queries get 503 index_building, because %s %s partitions without having their entries. No record is affected.",
			list(nodes, "and"), either(len(nodes) == 1, "leads", "lead")),
	}
	if down := f.names(f.nodesWhere(func(i int, n *Node) bool { return !n.Alive && !n.Removing && f.replicasOn(i) > 0 })); len(down) > 0 {
		p.Steps = []Step{{Text: "Start " + list(down, "and") + ". A replica that has the entries takes over the leadership."}}
	}
	p.Steps = append(p.Steps, t.steps(f)...)
	p.Steps = append(p.Steps, Step{Text: "Don't drop an index to create it again: all nodes would have to build it."})
	return p
}

func indexStalled(f *Facts, t *indexTrouble) Problem {
	nodes, one := t.nodeNames(f), len(t.names) == 1
	const drop = "If you can do without %s, drop it. That deletes no record, and frees the space of its entries."
	return Problem{
		Code: "index_stalled", State: Warning, Subject: subject(nodes), Since: t.since(f),
		Summary: fmt.Sprintf(either(one, "The first build of the index %s has stalled on %s.", "The first builds of the indexes %s have stalled on %s."),
			list(t.names, "and"), list(nodes, "and")),
		Effect: `"ringkv index create" keeps waiting, and queries get 503 index_building while such a node leads a partition. No record is affected.`,
		Steps: append(t.steps(f), Step{
			Text: fmt.Sprintf(drop, either(one, "the index", "one of these indexes")), Action: "index drop " + either(one, t.names[0], "NAME"),
		}),
	}
}

// buildObstacle is why a node still lacks an index. Its value is the step for it, with a verb for the names of the nodes.
type buildObstacle string

const (
	obstacleDisk     buildObstacle = "Free space on the disk of %s, or enlarge it. A build pauses on a nearly full disk, and continues by itself."
	obstacleMetadata buildObstacle = "Look at the network between %s and the voters of the metadata group. A node learns of an index from them."
	obstacleDamage   buildObstacle = "Follow the steps for the damaged replicas of %s. A build waits until they are replaced."
	obstacleCopy     buildObstacle = "Wait until the copies to %s have finished. A build waits while a replica is installed."
	obstacleUnknown  buildObstacle = `Look at the log of %s, where the build stands still. "ringkv doctor" collects a bug report.`
	obstacleNone     buildObstacle = `Wait until the entries are built on %s. "ringkv index list" shows the progress.`
)

// obstacle returns what keeps a node from completing its indexes.
func (f *Facts) obstacle(node int, p fieldindex.Progress) buildObstacle {
	switch n := &f.Nodes[node]; {
	case p.Unknown:
		return obstacleMetadata
	case n.diskLevel() > 0:
		return obstacleDisk
	case p.StalledFor < refusalLimit:
		return obstacleNone
	case n.Figures != nil && n.Figures.DamagedReplicas > 0:
		return obstacleDamage
	case slices.ContainsFunc(f.Copies, func(c Copy) bool { return c.Node == node }):
		return obstacleCopy
	}
	return obstacleUnknown
}

// steps returns one step for each obstacle that some node has. Those that need the operator come first.
func (t *indexTrouble) steps(f *Facts) (steps []Step) {
	for _, o := range []buildObstacle{obstacleDisk, obstacleMetadata, obstacleDamage, obstacleUnknown, obstacleCopy, obstacleNone} {
		nodes := f.nodesWhere(func(i int, _ *Node) bool {
			p, ok := t.nodes[i]
			return ok && f.obstacle(i, p) == o
		})
		if len(nodes) > 0 {
			steps = append(steps, Step{Text: fmt.Sprintf(string(o), list(f.names(nodes), "and"))})
		}
	}
	return steps
}
