package membership

import (
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
)

// Nodes 2 and 3 have left, and node 4 is dead.
func TestGroupIsLostOnlyIfNoReplicaDisagrees(t *testing.T) {
	s := &meta.State{Nodes: []meta.Node{{ID: 1}, {ID: 2, State: meta.Left}, {ID: 3, State: meta.Left}, {ID: 4}, {ID: 5}}}
	s.Placement = [][]replica.ID{{replica.MakeID(1, 7)}}
	of := func(voters ...ring.NodeID) worker.GroupMembers {
		return worker.GroupMembers{Replica: s.Placement[0][0], Voters: voters}
	}
	// The group has moved on without this replica, and may be on node 4 alone by now.
	former := worker.GroupMembers{Replica: replica.MakeID(1, 1), Voters: []ring.NodeID{1, 2, 3}}
	type reports = []worker.GroupMembers
	for name, c := range map[string]struct {
		reports reports
		lost    bool
	}{
		"most voters have left":        {reports{of(1, 2, 3), of()}, true},
		"only a former replica":        {reports{former, of()}, false},
		"a former replica agrees":      {reports{of(1, 2, 3), former}, true},
		"no report":                    {nil, false},
		"only an empty replica":        {reports{of()}, false},
		"a majority is present":        {reports{of(1, 2, 5)}, false},
		"the dead node has a copy":     {reports{of(2, 3, 4)}, false},
		"an outdated replica is first": {reports{of(1, 2, 3), of(3, 4, 5)}, false},
		"an outdated replica is last":  {reports{of(3, 4, 5), of(1, 2, 3)}, false},
		"the members change":           {reports{{Voters: []ring.NodeID{1, 2, 3}, Outgoing: []ring.NodeID{5}}}, false},
	} {
		if got := lostWithout(s, 4, c.reports)[0]; got != c.lost {
			t.Errorf("%s: lost is %t", name, got)
		}
	}
}

// Nodes 2 and 3 are down, so only the new voters have a majority.
func TestReplacementNeedsAMajorityOfTheFormerVoters(t *testing.T) {
	placed := []replica.ID{replica.MakeID(1, 1), replica.MakeID(2, 1), replica.MakeID(4, 1)}
	s := &meta.State{Placement: [][]replica.ID{placed}, MetaVoters: placed[:1]}
	joint := worker.GroupMembers{Voters: []ring.NodeID{1, 2, 4}, Incoming: []ring.NodeID{4}, Outgoing: []ring.NodeID{3}}
	needing, _ := groupsOf(s, 3, map[ring.PartitionID][]worker.GroupMembers{0: {joint}}, map[ring.NodeID]bool{1: true, 4: true})
	if !slices.Equal(needing, []ring.PartitionID{0}) {
		t.Errorf("groups %v need the node", needing)
	}
}

// An idle group of the first release can stay in a joint configuration for ever. Node 3 is dead.
func TestJointGroupIsLeftToItsLeaderUnlessItIsDamaged(t *testing.T) {
	placed := []replica.ID{replica.MakeID(1, 1), replica.MakeID(2, 1), replica.MakeID(3, 1)}
	s := &meta.State{Placement: [][]replica.ID{placed, placed, placed}, MetaVoters: placed[:1]}
	reported := map[ring.PartitionID][]worker.GroupMembers{
		0: {{Joint: true, Voters: []ring.NodeID{1, 2, 3}, Outgoing: []ring.NodeID{4}}},
		1: {{Joint: true, Voters: []ring.NodeID{1, 2, 3}, Outgoing: []ring.NodeID{4}, Damaged: []ring.NodeID{4}}},
		2: {{Joint: true, Voters: []ring.NodeID{1, 3, 5}, Outgoing: []ring.NodeID{2}}},
	}
	needing, others := groupsOf(s, 3, reported, map[ring.NodeID]bool{1: true, 2: true, 4: true})
	if !slices.Equal(needing, []ring.PartitionID{1, 2}) || !slices.Equal(others, []ring.PartitionID{0, ring.MetaPartition}) {
		t.Errorf("groups %v need the node, and %v are to be confirmed", needing, others)
	}
}
