package health

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// unreachedLimit is how long a node may have no connection to another one that runs. Reconnecting takes less.
const unreachedLimit = 10 * time.Second

// checkConnections finds pairs of nodes that both answer, but of which one cannot reach the other. Third nodes relay their requests, so
// clients notice nothing. But raft messages are not relayed, so a group on both may not survive the loss of another node.
func checkConnections(f *Facts) (Check, []Problem) {
	var pairs [][2]int
	var longest time.Duration
	for from := range f.Nodes {
		unreached := f.Unreached[from]
		for _, to := range slices.Sorted(maps.Keys(unreached)) {
			if f.Nodes[to].Answers && unreached[to] > unreachedLimit && !slices.Contains(pairs, [2]int{to, from}) {
				pairs = append(pairs, [2]int{from, to})
				longest = max(longest, unreached[to])
			}
		}
	}
	if len(pairs) == 0 {
		return Check{}, nil
	}
	from, to := f.Nodes[pairs[0][0]].Name, f.Nodes[pairs[0][1]].Name
	p := Problem{
		Code: "no_connection", State: Warning, Since: f.Now.Add(-longest),
		Summary: fmt.Sprintf("%s cannot reach %s, although both run.", from, to),
		Effect:  "Their replicas can't follow each other. If another node fails, the partitions on both may become unavailable.",
		Steps:   []Step{{Text: fmt.Sprintf("Check the network and the firewalls between the peer ports of %s and %s, and the log of %s.", from, to, from)}},
	}
	if more := len(pairs) - 1; more > 0 {
		p.Summary += fmt.Sprintf(" The same holds for %s of nodes.", count(more, "other pair"))
	}
	return Check{}, []Problem{p}
}
