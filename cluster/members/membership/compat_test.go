package membership

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

// Nodes 1 to 3 are the founders, and node 4 has joined. Node 1 asks.
func TestLevelOfFounders(t *testing.T) {
	now := &meta.State{Nodes: []meta.Node{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4}}}
	first := &meta.State{Nodes: now.Nodes[:3]}
	for name, c := range map[string]struct {
		levels [5]feature.Level // by node; 0: no stream yet
		want   feature.Level
	}{
		"a released founder":         {[5]feature.Level{2: feature.Newest, 3: 7}, 7},
		"a founder without a stream": {[5]feature.Level{2: 7, 4: 7}, 0},
		"an older node has joined":   {[5]feature.Level{2: 7, 3: 7, 4: 4}, 4},
		"newer founders":             {[5]feature.Level{2: feature.Newest + 1, 3: feature.Newest + 1}, feature.Newest},
	} {
		if got := levelOfFounders(first, now, 1, func(id ring.NodeID) feature.Level { return c.levels[id] }); got != c.want {
			t.Errorf("%s: level %d, want %d", name, got, c.want)
		}
	}
}
