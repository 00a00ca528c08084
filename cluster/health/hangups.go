package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// checkHangUps finds Redis clients that have closed a connection without reading the replies to executed writes.
func checkHangUps(f *Facts) (Check, []Problem) {
	byClient := make(map[string]int)
	var nodes []int
	var latest time.Duration
	total := 0
	for i := range f.Nodes {
		g := f.Nodes[i].Figures
		if g == nil || len(g.HangUps) == 0 {
			continue
		}
		nodes = append(nodes, i)
		for _, h := range g.HangUps {
			if total == 0 || h.Ago < latest {
				latest = h.Ago
			}
			byClient[h.Client] += h.Count
			total += h.Count
		}
	}
	if total == 0 {
		return Check{}, nil
	}
	clients := slices.SortedFunc(maps.Keys(byClient), func(a, b string) int { return cmp.Or(byClient[b]-byClient[a], strings.Compare(a, b)) })
	names := f.names(nodes)
	return Check{}, []Problem{{
		Code: "redis_hangups", State: Warning, Subject: subject(names),
		Summary: fmt.Sprintf("The Redis %s %s hung up on executed writes.", either(len(clients) == 1, "client", "clients"), list(clients, "and")),
		Effect: join(fmt.Sprintf("That happened %s at %s, last %s ago.", count(total, "time"), list(names, "and"), about(latest)),
			"Most Redis clients send such writes again, and then they are applied twice."),
		Steps: []Step{
			{Text: "Check the data that the program has written. The log of the node has the time of each hang-up."},
			{Text: "Give the client a longer timeout or shorter pipelines, or switch its retries off. Protect payments with a guard key."},
		},
	}}
}
