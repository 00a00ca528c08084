package health

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/internal/load/traffic"
)

// incidentSum is the sum of one kind of incident over all nodes.
type incidentSum struct {
	clients []string // the most frequent first
	nodes   []int
	total   int
	latest  time.Duration // how long ago the last one was
}

func sumIncidents(f *Facts, of func(*Figures) []traffic.Incidents) (sum incidentSum) {
	byClient := make(map[string]int)
	for i := range f.Nodes {
		g := f.Nodes[i].Figures
		if g == nil || len(of(g)) == 0 {
			continue
		}
		sum.nodes = append(sum.nodes, i)
		for _, in := range of(g) {
			if sum.total == 0 || in.Ago < sum.latest {
				sum.latest = in.Ago
			}
			byClient[in.Client] += in.Count
			sum.total += in.Count
		}
	}
	sum.clients = slices.SortedFunc(maps.Keys(byClient), func(a, b string) int { return cmp.Or(byClient[b]-byClient[a], strings.Compare(a, b)) })
	return sum
}

// who returns "client a" or "clients a and b".
func (s *incidentSum) who() string {
	return either(len(s.clients) == 1, "client ", "clients ") + list(s.clients, "and")
}
