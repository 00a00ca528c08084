package replica_test

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
)

// A leader ends the joint configuration that removes it, but the others do not learn that this is committed. They still need
// its vote, which it refuses because its log is longer.
func TestGroupElectsLeaderAfterRemovingOne(t *testing.T) {
	id := func(i int) uint64 { return uint64(peerID(i)) }
	ps := membersOf(t, 3, &raftpb.ConfState{Voters: []uint64{id(1), id(2)}, VotersOutgoing: []uint64{id(0), id(1)}})
	elect(t, ps...)
	old := ps[0]
	for !old.Reconfigure(replica.Target{Voters: []replica.ID{peerID(1), peerID(2)}}) {
		old.Tick()
	}
	for _, m := range old.processReady().BeforeSync {
		for _, p := range ps[1:] {
			if uint64(p.ID()) == m.GetTo() {
				p.step(m)
			}
		}
	}
	propose(t, old, "w")
	old.processReady() // its messages are lost
	for _, p := range ps[1:] {
		for _, m := range p.processReady().AfterSync {
			old.step(m)
		}
	}
	for old.HasReady() {
		old.processReady() // these as well
	}
	if old.Leading() || len(old.Conf().GetVotersOutgoing()) > 0 || len(ps[1].Conf().GetVotersOutgoing()) == 0 {
		t.Fatalf("leading %t, configuration %v; the others have %v", old.Leading(), old.Conf(), ps[1].Conf())
	}

	for _, p := range ps {
		p.ForgetLeader()
	}
	ps[1].Campaign()
	settle(ps...)
	if len(ps[1].Conf().GetVotersOutgoing()) > 0 {
		t.Fatalf("%v still has the joint configuration", ps[1].ID())
	}
	elect(t, ps[1], ps[2])
}

// messagesTo processes the Readys of from, and returns the messages to one member. The others are lost.
func messagesTo(from, to *peer) (out []*raftpb.Message) {
	for from.HasReady() {
		rd := from.processReady()
		for _, m := range slices.Concat(rd.BeforeSync, rd.AfterSync) {
			if m.GetTo() == uint64(to.ID()) {
				out = append(out, m)
			}
		}
	}
	return out
}

func deliver(to *peer, msgs []*raftpb.Message) {
	for _, m := range msgs {
		to.step(m)
	}
}

// A voter refuses a vote in the same Ready in which a new leader replaces its last entry. The refusal must not name the replaced entry as
// committed.
func TestRefusalDoesNotCommitReplacedEntry(t *testing.T) {
	id := func(i int) uint64 { return uint64(peerID(i)) }
	t.Run("five voters", func(t *testing.T) { refuseWhileReplacing(t, members(t, 5)) })
	t.Run("three voters, one of which is being replaced", func(t *testing.T) {
		refuseWhileReplacing(t, membersOf(t, 4, &raftpb.ConfState{
			Voters: []uint64{id(1), id(2), id(3)}, VotersOutgoing: []uint64{id(0), id(2), id(3)},
		}))
	})
}

func refuseWhileReplacing(t *testing.T, ps []*peer) {
	a, b, c := ps[0], ps[1], ps[2]
	elect(t, ps...)
	propose(t, a, "w")
	settle(a, b) // a and b are cut off: they have w, which is not committed
	elect(t, ps[2:]...)
	for a.Leading() {
		a.Tick()
		settle(a)
	}

	c.Tick() // b hears the new leader, a does not yet
	deliver(b, messagesTo(c, b))
	deliver(c, messagesTo(b, c))
	a.Campaign()
	deliver(b, slices.Concat(messagesTo(c, b), messagesTo(a, b))) // both arrive in one turn
	deliver(a, messagesTo(b, a))
	settle(a)

	if len(a.ours) > 0 {
		t.Errorf("the old leader has applied and acknowledged %v at index %d, where the group has committed another entry", a.ours, a.AppliedIndex())
	}
}

// refusal returns a refused vote of term 4 that calls the entry after firstIndex committed, with term 2.
func refusal(from, to *peer) *raftpb.Message {
	return &raftpb.Message{
		Type: raftpb.MsgPreVoteResp.Enum(), From: new(uint64(from.ID())), To: new(uint64(to.ID())), Term: new(uint64(4)), Reject: new(true),
		Index: new(uint64(firstIndex + 1)), Commit: new(uint64(firstIndex + 1)), LogTerm: new(uint64(2)),
	}
}

// firstEntry returns the message with which the leader of a term sends the entry after firstIndex.
func firstEntry(from, to *peer, term uint64) *raftpb.Message {
	return &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), From: new(uint64(from.ID())), To: new(uint64(to.ID())), Term: &term,
		Index: new(uint64(firstIndex)), LogTerm: new(uint64(firstTerm)), Commit: new(uint64(firstIndex)),
		Entries: []*raftpb.Entry{{Index: new(uint64(firstIndex + 1)), Term: &term}},
	}
}

func TestWhatARefusalCommits(t *testing.T) {
	for name, c := range map[string]struct {
		replaced, unnamed bool
		want              uint64
	}{
		"the entry that it names": {want: firstIndex + 1},
		// Figure 8 of the raft paper: the leader of term 4 has committed the entry of term 2, which the leader of term 3 replaces here.
		"no entry that has replaced it in memory": {replaced: true, want: firstIndex},
		"nothing if it names no entry":            {unnamed: true, want: firstIndex},
	} {
		t.Run(name, func(t *testing.T) {
			ps := members(t, 5)
			p := ps[0]
			p.step(firstEntry(ps[1], p, 2))
			settle(p)
			if c.replaced {
				p.step(firstEntry(ps[2], p, 3))
			}
			m := refusal(ps[1], p)
			if c.unnamed {
				m.Index = nil
			}
			p.step(m)
			settle(p)
			if got := p.AppliedIndex(); got != c.want {
				t.Errorf("applied up to %d, want %d", got, c.want)
			}
		})
	}
}
