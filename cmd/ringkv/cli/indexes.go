package cli

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

// IndexState returns "ready", or the progress of each node that lacks the index.
func IndexState(s *api.IndexStatus) string {
	if len(s.Building) == 0 {
		return "ready"
	}
	var nodes []string
	for _, node := range slices.Sorted(maps.Keys(s.Building)) {
		nodes = append(nodes, fmt.Sprintf("%s %d%%", node, s.Building[node]))
	}
	return "building: " + strings.Join(nodes, ", ")
}

// MisfitCount returns the number of an index's misfits, with a plus sign if the nodes have stopped counting.
func MisfitCount(s *api.IndexStatus) string {
	if s.Misfits >= fieldindex.MaxMisfits {
		return strconv.Itoa(s.Misfits) + "+"
	}
	return strconv.Itoa(s.Misfits)
}
