package worker_test

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
)

// The metadata group needs a removed voter until it has left the joint configuration.
func TestNotNeeded(t *testing.T) {
	m := newTestNode(t)
	m.openDisks()
	if err := m.tryOpen(follower.Node()); err != nil {
		t.Fatal(err)
	}
	m.setPlacement(follower, leader)
	if m.worker.NotNeeded() {
		t.Error("a voter is not needed")
	}
	m.reconfigure(ring.MetaPartition, 21, &raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{
		{Type: raftpb.ConfChangeType_ConfChangeAddNode.Enum(), NodeId: new(uint64(newMember))},
		{Type: raftpb.ConfChangeType_ConfChangeAddLearnerNode.Enum(), NodeId: new(uint64(follower))},
	}})
	if m.worker.NotNeeded() {
		t.Error("a voter of the outgoing configuration is not needed")
	}
	m.reconfigure(ring.MetaPartition, 22, &raftpb.ConfChangeV2{})
	if !m.worker.NotNeeded() {
		t.Error("a learner of the metadata group is needed")
	}
}

// A node has lost its place and got it back, so the placement has a newer ID than its voter. While a leader addresses that voter, the group
// has kept it. Otherwise the group may have removed it, and it must make way for the new one.
func TestKeptVoterIsNoCandidateForGC(t *testing.T) {
	const electionTicks = 10
	isCandidate := func(m *testNode) bool {
		return slices.Contains(m.worker.GCCandidates(), worker.GCCandidate{Partition: 0, Replica: follower})
	}
	m := newSurvivor(t, follower, electionTicks)
	m.setPlacement(follower, leader, replica.MakeID(follower.Node(), follower.Epoch()+1), other)
	if isCandidate(m) {
		t.Error("the node would ask its leader for ever whether to destroy a voter")
	}
	m.campaignTicks(2*electionTicks + 1)
	if !isCandidate(m) {
		t.Error("a voter that no leader addresses would stay for ever")
	}

	m = newSurvivor(t, follower, electionTicks)
	m.setPlacement(follower, leader, newMember, other)
	if !isCandidate(m) {
		t.Error("a voter whose node has no place is no candidate")
	}
}

// reconfigure appends and commits a change of p's members at index, as its leader.
func (m *testNode) reconfigure(p ring.PartitionID, index uint64, cc *raftpb.ConfChangeV2) {
	m.t.Helper()
	data, err := proto.Marshal(cc)
	if err != nil {
		m.t.Fatal(err)
	}
	app := appendFrom(3, index-1, 3, 0, index)
	app.Entries = []*raftpb.Entry{{Type: raftpb.EntryConfChangeV2.Enum(), Index: new(index), Term: new(uint64(3)), Data: data}}
	m.worker.Deliver(p, app)
	m.settle()
}

// A leader that does not know the placement yet that contains a replica must not say that the replica is not needed.
func TestMembersHasNewerReplica(t *testing.T) {
	m := worker.Members{Current: []replica.ID{replica.MakeID(1, 2)}, Target: []replica.ID{replica.MakeID(2, 3)}, Epoch: 5}
	for id, want := range map[replica.ID]bool{
		replica.MakeID(1, 2): true, replica.MakeID(2, 3): true, replica.MakeID(3, 5): false, replica.MakeID(3, 6): true,
	} {
		if got := m.Has(id); got != want {
			t.Errorf("has %v: %t, want %t", id, got, want)
		}
	}
}
