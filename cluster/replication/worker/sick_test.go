package worker_test

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
)

// This node is 2. The replicas leader and other are on the nodes 1 and 3.
func TestLeaderFollowsAdvice(t *testing.T) {
	type nodes = []ring.NodeID
	own, foreign := []replica.ID{follower, leader, other}, []replica.ID{leader, follower, other}
	onlyThroughHere := worker.Reachability{1: {2}, 2: {1, 3}, 3: {2}}
	for name, c := range map[string]struct {
		placed        []replica.ID
		sick, lowDisk nodes
		moved         ring.NodeID
		reach         worker.Reachability
		want          replica.ID // 0: it stays
	}{
		"it is sick":                     {placed: own, sick: nodes{2}, want: leader},
		"the next one is sick too":       {placed: own, sick: nodes{1, 2}, want: other},
		"the next one has no space":      {placed: own, sick: nodes{2}, lowDisk: nodes{1}, want: other},
		"all are sick":                   {placed: foreign, sick: nodes{1, 2, 3}},
		"only it reaches the others":     {placed: own, sick: nodes{2}, reach: onlyThroughHere},
		"the preferred leader is sick":   {placed: foreign, sick: nodes{1}},
		"another one reaches a sick one": {placed: own, sick: nodes{1}, reach: worker.Reachability{2: {3}, 3: {1, 2}}},
		"only a sick one reaches both":   {placed: own, sick: nodes{1}, reach: worker.Reachability{1: {2, 3}, 2: {1}, 3: {1}}, want: leader},
		"it is moved away":               {placed: own, moved: 3, want: other},
		"it is moved here":               {placed: foreign, moved: 2},
	} {
		t.Run(name, func(t *testing.T) {
			m := leading(t)
			m.setPlacement(follower, c.placed...)
			m.worker.SetReachability(c.reach)
			m.worker.SetDiskUsage(worker.Normal, c.lowDisk)
			m.worker.Advise(c.sick, map[ring.PartitionID]ring.NodeID{0: c.moved})
			_, to := m.transfers(100)
			if (len(to) == 0) != (c.want == 0) || slices.ContainsFunc(to, func(id replica.ID) bool { return id != c.want }) {
				t.Errorf("asked %v to lead, want %v", to, c.want)
			}
		})
	}
}

func TestStoppingLeaderPassesOverSickVoter(t *testing.T) {
	m := leading(t)
	m.setPlacement(follower, follower, leader, other)
	m.worker.Advise([]ring.NodeID{1}, nil)
	m.worker.TransferLeaderships()
	m.settle()
	if to := m.deliverToFollowers(); !slices.Equal(to, []replica.ID{other}) {
		t.Errorf("asked %v to lead", to)
	}
}

// followerWithSick is followerOf(leader) with a placement in which it is the next one to lead.
func followerWithSick(t *testing.T, sick ...ring.NodeID) *testNode {
	t.Helper()
	m := followerWithData(t)
	m.setPlacement(follower, leader, follower, other)
	m.heartbeat(leader)
	m.worker.Advise(sick, nil)
	return m
}

// The other two voters have two election timeouts to elect one of them.
func TestSickFollowerCampaignsLast(t *testing.T) {
	m := followerWithSick(t, 2)
	if first := slices.Index(m.campaignTicks(7*m.electionTicks), true); first < 2*m.electionTicks {
		t.Errorf("it campaigns at tick %d", first)
	}
}

func TestSickFollowerCampaignsAtOnceIfItIsNeeded(t *testing.T) {
	m := followerWithSick(t, 2, 3)
	m.worker.NodeDisconnected(leader.Node())
	m.wantCampaigns(true)
}

func TestFollowersOustSickLeader(t *testing.T) {
	for name, c := range map[string]struct {
		reach worker.Reachability
		ousts bool
	}{
		"they can do without it":       {nil, true},
		"they do not reach each other": {worker.Reachability{2: {1}}, false},
	} {
		m := followerWithSick(t, 1)
		m.worker.SetReachability(c.reach)
		first := -1
		for tick := 0; tick < 100 && first < 0; tick++ {
			m.worker.Deliver(0, message(raftpb.MsgHeartbeat, leader, 4))
			if slices.Contains(m.campaignTicks(2), true) {
				first = tick
			}
		}
		if c.ousts && first < 40 || !c.ousts && first >= 0 {
			t.Errorf("%s: the first campaign is at tick %d", name, first)
		}
	}
}

func TestSickLeaderHandsOverAlthoughItMissesTicks(t *testing.T) {
	m := leading(t)
	m.setPlacement(follower, follower, leader, other)
	m.worker.Advise([]ring.NodeID{2}, nil)
	if _, to := m.transfers(1); len(to) > 0 {
		t.Errorf("right after its election, it asked %v to lead", to)
	}
	m.now += 3 * time.Second
	if _, to := m.transfers(1); !slices.Equal(to, []replica.ID{leader}) {
		t.Errorf("asked %v to lead", to)
	}
}
