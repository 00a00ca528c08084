package monitor

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
)

func TestZoneGauges(t *testing.T) {
	type ids = []ring.NodeID
	for _, tt := range []struct {
		name  string
		zones string // of the nodes 1, 2…; "-" is none
		down  ring.NodeID
		group worker.GroupMembers
		want  zoneCounts
	}{
		{"one voter in each zone", "abca", 0, worker.GroupMembers{Leads: true, Voters: ids{1, 2, 3}}, zoneCounts{}},
		{"two in one zone", "abca", 0, worker.GroupMembers{Leads: true, Voters: ids{1, 2, 4}}, zoneCounts{dependent: 1}},
		{"another node leads", "abca", 0, worker.GroupMembers{Voters: ids{1, 2, 4}}, zoneCounts{}},
		{"a voter is down", "abca", 3, worker.GroupMembers{Leads: true, Voters: ids{1, 2, 3}}, zoneCounts{dependent: 1}},
		{"a change within a zone", "abca", 0, worker.GroupMembers{Leads: true, Voters: ids{2, 3, 4}, Incoming: ids{4}, Outgoing: ids{1}}, zoneCounts{}},
		{"a leader of 0.7.0 removes a voter", "abca", 0, worker.GroupMembers{Leads: true, Voters: ids{2, 3, 4}, Outgoing: ids{1}}, zoneCounts{dependent: 1}},
		{"two zones", "aba", 0, worker.GroupMembers{Leads: true, Voters: ids{1, 2, 3}}, zoneCounts{}},
		{"some have no zone", "ab--", 0, worker.GroupMembers{Leads: true, Voters: ids{1, 2, 3}}, zoneCounts{missing: 2}},
		{"none has a zone", "---", 0, worker.GroupMembers{Leads: true, Voters: ids{1, 2, 3}}, zoneCounts{}},
	} {
		s, up := &meta.State{Replicas: 3}, make(map[ring.NodeID]bool)
		for i, zone := range tt.zones {
			id := ring.NodeID(i + 1)
			s.Nodes = append(s.Nodes, meta.Node{ID: id, State: meta.Active, Zone: strings.Trim(string(zone), "-")})
			up[id] = id != tt.down
		}
		if got := countZones(s, []worker.GroupMembers{tt.group}, up); got != tt.want {
			t.Errorf("%s: %+v, want %+v", tt.name, got, tt.want)
		}
	}
}
