package monitor

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
)

// TestMissedMembers shows which members an alert is about if they are down.
func TestMissedMembers(t *testing.T) {
	groups := []worker.GroupMembers{{Leads: true, Voters: []ring.NodeID{1, 2, 3}}}
	for _, tt := range []struct {
		name string
		node meta.Node
		want bool
	}{
		{"an active one", meta.Node{ID: 4, State: meta.Active}, true},
		{"drained of its replicas", meta.Node{ID: 4, State: meta.Draining}, false},
		{"being drained", meta.Node{ID: 3, State: meta.Draining}, true},
		{"being removed", meta.Node{ID: 3, State: meta.Draining, Removing: true}, false},
	} {
		if got := isMissed(&tt.node, groups); got != tt.want {
			t.Errorf("%s: %t", tt.name, got)
		}
	}
}

func TestQuorumOfAGroup(t *testing.T) {
	up := map[ring.NodeID]bool{1: true, 2: true, 4: true, 5: true}
	for _, tt := range []struct {
		name   string
		voters []ring.NodeID
		want   bool
	}{
		{"two of three run", []ring.NodeID{1, 2, 3}, true},
		{"one of three runs", []ring.NodeID{1, 3, 6}, false},
		{"two of four run", []ring.NodeID{1, 2, 3, 6}, false},
	} {
		if got := replica.HasQuorum(tt.voters, up); got != tt.want {
			t.Errorf("%s: %t", tt.name, got)
		}
	}
	g := worker.GroupMembers{Voters: []ring.NodeID{1, 2, 3}, Behind: []ring.NodeID{2}}
	if n := complete(&g, up); n != 1 {
		t.Errorf("%d complete replicas, want 1", n)
	}
}

// TestPutsAreRefused shows how full the disks of three replicas must be until puts are refused. The third node is this one.
func TestPutsAreRefused(t *testing.T) {
	for _, tt := range []struct {
		name string
		down []ring.NodeID
		low  map[ring.NodeID]int
		want bool
	}{
		{"one is nearly full", nil, map[ring.NodeID]int{1: 1}, false},
		{"two are nearly full", nil, map[ring.NodeID]int{1: 1, 3: 1}, true},
		{"one is nearly full, and one is down", []ring.NodeID{2}, map[ring.NodeID]int{3: 1}, false},
		{"one is full, and one is down", []ring.NodeID{2}, map[ring.NodeID]int{3: 2}, true},
	} {
		up := map[ring.NodeID]bool{1: true, 2: true, 3: true}
		for _, id := range tt.down {
			up[id] = false
		}
		if got := refusesPuts([]ring.NodeID{1, 2, 3}, up, tt.low); got != tt.want {
			t.Errorf("%s: %t", tt.name, got)
		}
	}
}
