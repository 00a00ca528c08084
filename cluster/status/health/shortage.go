package health

import (
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/load/traffic"
)

// checkShortage finds the clients that nodes refuse connections. It also names the client with the most, which may be another one.
func checkShortage(f *Facts) (Check, []Problem) {
	sum := sumIncidents(f, func(g *Figures) []traffic.Incidents {
		if g.Shortage == nil {
			return nil
		}
		return g.Shortage.Refused
	})
	if sum.total == 0 {
		return Check{}, nil
	}
	largestAt := func(node int) traffic.Connections { return f.Nodes[node].Figures.Shortage.Largest }
	node := slices.MaxFunc(sum.nodes, func(a, b int) int { return largestAt(a).Held - largestAt(b).Held })
	largest, names := largestAt(node), f.names(sum.nodes)
	return Check{}, []Problem{{
		Code: "refused_connections", State: Warning, Subject: subject(names),
		Summary: fmt.Sprintf("%s refused connections to the %s.", list(names, "and"), sum.who()),
		Effect: join(fmt.Sprintf("That failed %s, the last %s ago. Nothing was changed by them.", count(sum.total, "request"), about(sum.latest)),
			fmt.Sprintf("The client %s had the most connections: %d of the %d of %s.", largest.Client, largest.Held, largest.Limit, f.Nodes[node].Name)),
		Steps: []Step{
			{Text: "Check whether " + largest.Client + " needs so many. Look for a pool without a limit, for many requests that wait for locks, " +
				"and for Redis connections that were left after WATCH or MULTI."},
			{Text: "If all are needed, raise --memory-bytes and the limit of open files. A node allows one connection for each 128 KiB."},
		},
	}}
}
