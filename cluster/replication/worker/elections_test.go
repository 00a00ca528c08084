package worker_test

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

// message returns a message to replica 2.1 of partition 0.
func message(kind raftpb.MessageType, from replica.ID, term uint64) *raftpb.Message {
	return &raftpb.Message{Type: kind.Enum(), To: new(uint64(follower)), From: new(uint64(from)), Term: new(term)}
}

// asksForVotes reports whether the node has asked for votes since the last call.
func (m *testNode) asksForVotes() bool {
	campaigns := slices.ContainsFunc(m.sent, func(msg *raftpb.Message) bool { return msg.GetType() == raftpb.MsgPreVote })
	m.sent = nil
	return campaigns
}

// campaignTicks lets ticks pass, and returns for each whether the node campaigned. The first is the present tick.
func (m *testNode) campaignTicks(ticks int) []bool {
	m.t.Helper()
	at := make([]bool, ticks)
	for i := range at {
		if i > 0 {
			m.worker.Tick(m.now)
		}
		m.settle()
		at[i] = m.asksForVotes()
	}
	return at
}

func (m *testNode) wantCampaigns(want ...bool) {
	m.t.Helper()
	if got := m.campaignTicks(len(want)); !slices.Equal(got, want) {
		m.t.Fatalf("campaigned at the ticks %v, want %v", got, want)
	}
}

// followerOf returns node 2 of the three that have partition 0. leads is the leader in term 4.
func followerOf(t *testing.T, leads replica.ID) *testNode {
	t.Helper()
	m := followerWithData(t)
	m.heartbeat(leads)
	return m
}

func (m *testNode) heartbeat(leads replica.ID) {
	m.worker.NodeConnected(leader.Node())
	for range 2 {
		m.worker.Deliver(0, message(raftpb.MsgHeartbeat, leads, 4))
		m.settle()
		m.worker.Tick(m.now)
	}
	m.worker.Deliver(0, message(raftpb.MsgHeartbeat, leads, 4))
	m.settle()
	m.asksForVotes()
}

// Other voters may notice the loss later, and vote for nobody until then.
func TestFirstVoterCampaignsRepeatedly(t *testing.T) {
	m := followerOf(t, leader)
	m.worker.NodeDisconnected(leader.Node())
	m.wantCampaigns(true, true, true, false)
}

func TestSecondVoterCampaignsAfterFirst(t *testing.T) {
	m := followerOf(t, other)
	m.worker.NodeDisconnected(other.Node())
	m.wantCampaigns(false, false, false, true)
}

// The placement may have another replica on a node than the group has.
func TestCampaignsFollowPlacementOrder(t *testing.T) {
	m := followerWithData(t)
	m.setPlacement(follower, leader, 3<<32|7, 2<<32|7)
	m.heartbeat(leader)
	m.worker.NodeDisconnected(leader.Node())
	m.settle()
	for tick := range 4 {
		if campaigns, due := m.worker.Status()[0].Role == "candidate", tick == 3; campaigns != due {
			t.Fatalf("campaigns at tick %d: %v, want %v", tick, campaigns, due)
		}
		m.worker.Tick(m.now)
		m.settle()
	}
}

func TestNoCampaignAfterLeaderReturns(t *testing.T) {
	m := followerOf(t, leader)
	m.worker.NodeDisconnected(leader.Node())
	m.wantCampaigns(true)
	m.worker.NodeConnected(leader.Node())
	m.worker.Deliver(0, message(raftpb.MsgHeartbeat, leader, 4))
	m.wantCampaigns(false, false, false, false)
}

// A message that the leader had sent before may arrive after the loss of its connection, by another connection.
func TestLateMessageOfLostLeaderDoesNotStopCampaign(t *testing.T) {
	m := followerOf(t, leader)
	m.worker.NodeDisconnected(leader.Node())
	m.wantCampaigns(true)
	m.worker.Deliver(0, message(raftpb.MsgHeartbeat, leader, 4))
	m.wantCampaigns(false, true, true)
}

func TestLateMessageOfLostLeaderDoesNotBlockVote(t *testing.T) {
	m := followerOf(t, other)
	m.worker.NodeDisconnected(other.Node())
	m.worker.Deliver(0, message(raftpb.MsgHeartbeat, other, 4))
	m.settle()
	m.worker.Tick(m.now)
	m.settle()
	m.sent = nil
	ask := vote(leader, 5)
	ask.Type = raftpb.MsgPreVote.Enum()
	m.worker.Deliver(0, ask)
	m.settle()
	if !slices.ContainsFunc(m.sent, func(msg *raftpb.Message) bool {
		return msg.GetType() == raftpb.MsgPreVoteResp && !msg.GetReject()
	}) {
		t.Fatalf("the first voter gets no vote: %v", m.sent)
	}
}

// Messages that came earlier in the same turn count already.
func TestLossOfOldLeaderKeepsNewLeader(t *testing.T) {
	m := followerOf(t, leader)
	m.worker.Deliver(0, message(raftpb.MsgHeartbeat, other, 5))
	m.worker.NodeDisconnected(leader.Node())
	m.wantCampaigns(false, false, false)
}

func TestSecondLossOfOldLeaderKeepsNewLeader(t *testing.T) {
	m := followerOf(t, leader)
	m.worker.NodeDisconnected(leader.Node())
	m.settle()
	m.worker.Deliver(0, message(raftpb.MsgHeartbeat, other, 5))
	m.settle()
	m.asksForVotes()
	m.worker.NodeConnected(leader.Node())
	m.worker.NodeDisconnected(leader.Node())
	m.wantCampaigns(false, false, false)
}

// The node has reconnected and disconnected again without a message.
func TestCampaignAfterSecondLossOfNode(t *testing.T) {
	m := followerOf(t, leader)
	m.worker.NodeDisconnected(leader.Node())
	m.worker.NodeConnected(leader.Node())
	m.worker.NodeDisconnected(leader.Node())
	m.wantCampaigns(true, true, true)
}

// Without a majority no one can be elected. raft then campaigns less often.
func TestCampaignsEndWithElectionTimeout(t *testing.T) {
	m := newSurvivor(t, follower, electionTicks)
	m.worker.NodeDisconnected(leader.Node())
	m.campaignTicks(electionTicks)
	count := 0
	for _, campaigns := range m.campaignTicks(2 * electionTicks) {
		if campaigns {
			count++
		}
	}
	if count > 3 {
		t.Fatalf("campaigned %d times in %d ticks", count, 2*electionTicks)
	}
}

func TestNoCampaignAgainstNewLeader(t *testing.T) {
	m := followerOf(t, leader)
	m.worker.NodeDisconnected(leader.Node())
	m.wantCampaigns(true)
	m.worker.Deliver(0, message(raftpb.MsgHeartbeat, other, 5))
	m.wantCampaigns(false, false, false)
}

func TestNoCampaignAfterVote(t *testing.T) {
	m := followerOf(t, leader)
	m.worker.NodeDisconnected(leader.Node())
	m.wantCampaigns(true)
	m.worker.Deliver(0, vote(other, 5))
	m.settle()
	if granted(m.sent, other) != 1 {
		t.Fatalf("no vote was sent: %v", m.sent)
	}
	m.wantCampaigns(false, false, false) // while another candidate waits for votes
}

func TestLossOfFollowerStartsNoCampaign(t *testing.T) {
	m := followerOf(t, leader)
	m.worker.NodeDisconnected(other.Node())
	m.wantCampaigns(false, false, false, false)
}

// If a connection breaks and is re-established, the leader may still lead.
func TestCampaignPausesAfterReconnect(t *testing.T) {
	m := followerOf(t, leader)
	m.worker.NodeDisconnected(leader.Node())
	m.wantCampaigns(true)
	m.worker.NodeConnected(leader.Node())
	m.wantCampaigns(false, false, true) // a heartbeat comes at each tick here
}

func TestReconnectOfFollowerDoesNotPauseCampaign(t *testing.T) {
	m := followerOf(t, leader)
	m.worker.NodeDisconnected(leader.Node())
	m.wantCampaigns(true)
	m.worker.NodeConnected(other.Node())
	m.wantCampaigns(false, true, true)
}

// A new election would invalidate votes that are under way.
func TestCandidateWaitsForItsVotes(t *testing.T) {
	m := followerOf(t, leader)
	m.worker.NodeDisconnected(leader.Node())
	m.settle()
	m.worker.Deliver(0, message(raftpb.MsgPreVoteResp, other, 5))
	m.settle()
	m.asksForVotes()
	m.wantCampaigns(false, false, false)
	m.worker.Deliver(0, message(raftpb.MsgVoteResp, other, 5))
	m.settle()
	if st := m.worker.Status()[0]; st.Role != "leader" {
		t.Fatalf("role %s with the votes of a majority", st.Role)
	}
}

const electionTicks = 15

// A group finds a leader before the election timeout, whichever of the two voters notices the loss first, and however much
// earlier.
func TestElectionIfLossIsNoticedAtDifferentTimes(t *testing.T) {
	for late := -8; late <= 8; late++ {
		two := survivors(t)
		ticks := two.ticksUntilLeader(func(id replica.ID, tick int) {
			if own := max(0, late); id == other && tick == own || id == follower && tick == own-late {
				two[id].worker.NodeDisconnected(leader.Node())
			}
		}, func(*raftpb.Message) int { return 0 })
		if ticks >= electionTicks {
			t.Errorf("the second voter notices %d ticks after the first: %d ticks without a leader", late, ticks)
		}
	}
}

// splitVote returns two survivors that have each voted for itself.
func splitVote(t *testing.T) survivorPair {
	t.Helper()
	two := survivors(t)
	for id, rival := range map[replica.ID]replica.ID{follower: other, other: follower} {
		m := two[id]
		for !m.asksForVotes() {
			m.worker.Tick(m.now)
			m.settle()
		}
		preVote := message(raftpb.MsgPreVoteResp, rival, 5)
		preVote.To = new(uint64(id))
		m.worker.Deliver(0, preVote)
		m.settle()
	}
	return two
}

// After a power loss the connections break late, so the election timeout may come first. Both voters have then voted for themselves.
// The broken connections must end that tie, or the group waits for another election timeout.
func TestElectionAfterSplitVote(t *testing.T) {
	two := splitVote(t)
	if ticks := two.ticksUntilLeader(two.disconnected, func(*raftpb.Message) int { return 0 }); ticks >= electionTicks/2 {
		t.Errorf("%d ticks without a leader", ticks)
	}
}

// After a power loss, both voters have voted for themselves when the connections break. No election can end, so none needs time.
func TestSplitVoteEndsAsTheConnectionsBreak(t *testing.T) {
	two := splitVote(t)
	for id, rival := range map[replica.ID]replica.ID{follower: other, other: follower} {
		for _, msg := range two[id].takeMessagesTo(rival) {
			two[rival].worker.Deliver(0, msg)
		}
	}
	for range 5 { // the refusals arrive, and time passes
		for id, rival := range map[replica.ID]replica.ID{follower: other, other: follower} {
			two[id].worker.Tick(two[id].now)
			two[id].settle()
			for _, msg := range two[id].takeMessagesTo(rival) {
				two[rival].worker.Deliver(0, msg)
			}
		}
	}
	if ticks := two.ticksUntilLeader(two.disconnected, func(*raftpb.Message) int { return 0 }); ticks > 0 {
		t.Errorf("%d ticks without a leader after the connections broke", ticks)
	}
}

// Votes may take long on slow disks. A candidate must not start another election while they are under way.
func TestElectionWithSlowVotes(t *testing.T) {
	for slow := range 6 {
		two := survivors(t)
		ticks := two.ticksUntilLeader(two.disconnected, func(m *raftpb.Message) int {
			if m.GetType() == raftpb.MsgVoteResp {
				return slow
			}
			return 0
		})
		if ticks > electionTicks {
			t.Errorf("votes take %d ticks: %d ticks without a leader", slow, ticks)
		}
	}
}

// With different versions of the placement, both voters may believe that it is their turn.
func TestElectionWithDifferentPlacements(t *testing.T) {
	two := survivors(t)
	two[other].setPlacement(other, leader, other, follower)
	if ticks := two.ticksUntilLeader(two.disconnected, func(*raftpb.Message) int { return 0 }); ticks >= electionTicks {
		t.Errorf("%d ticks without a leader", ticks)
	}
}

// survivorPair has the two remaining nodes of three, by their replicas of partition 0.
type survivorPair map[replica.ID]*testNode

func survivors(t *testing.T) survivorPair {
	return survivorPair{follower: newSurvivor(t, follower, electionTicks), other: newSurvivor(t, other, electionTicks)}
}

func (p survivorPair) disconnected(id replica.ID, tick int) {
	if tick == 0 {
		p[id].worker.NodeDisconnected(leader.Node())
	}
}

// ticksUntilLeader lets ticks pass until one of the two leads, at most 100, and returns their number. A message arrives after
// as many ticks as delay returns.
func (p survivorPair) ticksUntilLeader(meanwhile func(id replica.ID, tick int), delay func(*raftpb.Message) int) int {
	due := make(map[int][]*raftpb.Message)
	for tick := range 100 {
		for _, id := range []replica.ID{follower, other} {
			m := p[id]
			if tick > 0 {
				m.worker.Tick(m.now)
			}
			meanwhile(id, tick)
			m.settle()
		}
		for range 8 {
			for _, id := range []replica.ID{follower, other} {
				for _, msg := range p[id].sent {
					at := tick + delay(msg)
					due[at] = append(due[at], msg)
				}
				p[id].sent = nil
			}
			now := due[tick]
			due[tick] = nil
			for _, msg := range now {
				if m := p[replica.ID(msg.GetTo())]; m != nil {
					m.worker.Deliver(0, msg)
				}
			}
			for _, m := range p {
				m.settle()
			}
		}
		for _, m := range p {
			for _, g := range m.worker.Status() {
				if g.Partition == 0 && g.Role == "leader" {
					return tick
				}
			}
		}
	}
	return 100
}

// setPlacement sets the placement of partition 0 at the node of replica own.
func (m *testNode) setPlacement(own replica.ID, voters ...replica.ID) {
	m.t.Helper()
	s := meta.State{Partitions: 1, Placement: [][]replica.ID{voters}}
	value, err := s.Encode()
	if err != nil {
		m.t.Fatal(err)
	}
	m.ignoreMeta = true
	cmd := put(ring.MetaPartition, meta.Key, string(value)).Data
	md, sp := m.snapshotOf(ring.MetaPartition, "meta", cmd, 20, 3, leader, follower, other)
	m.deliverTo(ring.MetaPartition, own, md, sp)
	m.settle()
	m.sent = nil
	if m.worker.State() == nil {
		m.t.Fatal("the placement is not known")
	}
}

// newSurvivor returns the node of a replica of partition 0. It has just received the last message of its leader, in term 4.
func newSurvivor(t *testing.T, id replica.ID, electionTicks int) *testNode {
	t.Helper()
	m := newTestNode(t)
	m.electionTicks = electionTicks
	m.openDisks()
	if err := m.tryOpen(id.Node()); err != nil {
		t.Fatal(err)
	}
	md, s := m.snapshot("first", 20, 3, leader, follower, other)
	m.deliverTo(0, id, md, s)
	m.settle()
	beat := message(raftpb.MsgHeartbeat, leader, 4)
	beat.To = new(uint64(id))
	m.worker.Deliver(0, beat)
	m.settle()
	m.sent = nil
	return m
}

// A new cluster has no leader to wait for.
func TestNewClusterElectsAtOnce(t *testing.T) {
	m := newTestNode(t)
	m.electionTicks = 20
	m.openDisks()
	s, err := meta.Bootstrap("c", 2, 3, meta.Node{UUID: "u", Name: "a", Weight: 1}, meta.Node{UUID: "v", Name: "b", Weight: 1},
		meta.Node{UUID: "w", Name: "c", Weight: 1})
	if err == nil {
		err = worker.Bootstrap(m.log, m.engine, s, 1, feature.Newest)
	}
	if err != nil {
		t.Fatal(err)
	}
	m.open()
	m.worker.Tick(m.now)
	m.wantCampaigns(true)
}

// After a restart of the whole cluster nobody hears a leader, and the second voter campaigns when the first has had its turn.
func TestRestartedClusterElectsEarly(t *testing.T) {
	m := newSurvivor(t, follower, 20)
	m.powerCut()
	if err := m.tryOpen(follower.Node()); err != nil {
		t.Fatal(err)
	}
	m.wantCampaigns(false, false, false, false, false, true, true, true, false)
}

// A restarted node that hears the leader lets it lead.
func TestRestartedNodeFollows(t *testing.T) {
	m := newSurvivor(t, follower, 20)
	m.powerCut()
	if err := m.tryOpen(follower.Node()); err != nil {
		t.Fatal(err)
	}
	m.heartbeat(leader)
	m.wantCampaigns(false, false, false, false, false, false, false, false, false)
}
