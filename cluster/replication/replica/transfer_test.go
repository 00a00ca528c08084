package replica_test

import (
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// The first target may be campaigning already, and two candidates could depose each other.
func TestTransferKeepsItsTarget(t *testing.T) {
	for name, changes := range map[string]bool{"reachable": false, "unreachable": true} {
		t.Run(name, func(t *testing.T) {
			ps := members(t, 3)
			elect(t, ps...)
			settle(ps...)
			ps[0].TransferLeadershipTo(ps[1].ID())
			if changes {
				ps[0].Unreachable(ps[1].ID())
			}
			ps[0].TransferLeadershipTo(ps[2].ID())
			settle(ps[0], ps[2]) // the first target does not answer
			if got := ps[2].Leading(); got != changes {
				t.Errorf("the second target leads: %v, want %v", got, changes)
			}
		})
	}
}

// The transferee acknowledges the last entry just before raft gives the transfer up, and campaigns after that. If the leader accepted a
// write in between, the transferee would depose it and lose the election. If it chose another transferee, there would be two
// candidates.
func TestSlowTransfereeWinsItsElection(t *testing.T) {
	for _, voters := range []int{2, 3, 5} {
		t.Run(fmt.Sprint(voters, " voters"), func(t *testing.T) {
			ps := lateTransfer(t, voters)
			leader, transferee := ps[0], ps[1]
			others := slices.Concat(ps[:1], ps[2:])
			transferee.inbox = leader.processReady().AfterSync // the order to campaign

			for range electionTicks - 1 {
				leader.Tick()
			}
			leader.proposeAmong("between", others)
			leader.TransferLeadershipTo(ps[voters-1].ID()) // a stopping node keeps trying
			settle(others...)
			settle(ps...)
			if !transferee.Serving() {
				t.Errorf("the transferee does not serve: %+v", transferee.Status())
			}
		})
	}
}

// A transferee that never campaigns stops writes for one election timeout, and no longer.
func TestLeaderAcceptsWritesAfterASilentTransferee(t *testing.T) {
	ps := members(t, 3)
	elect(t, ps...)
	leader, others := ps[0], ps[:2]
	leader.TransferLeadershipTo(ps[2].ID())
	settle(others...)
	for tick := 1; tick <= electionTicks; tick++ {
		leader.Tick()
		leader.proposeAmong(fmt.Sprint(tick), others)
	}
	if want := fmt.Sprint(electionTicks); len(leader.ours) != 1 || leader.ours[0] != want {
		t.Errorf("the writes at the ticks %v were applied, want only that at tick %s", leader.ours, want)
	}
}

// lateTransfer returns members of which the first transfers its leadership to the second. The leader has just learned that the transferee
// has all entries, and its order to campaign is in no Ready yet. At the next tick, raft gives the transfer up.
func lateTransfer(t *testing.T, voters int) []*peer {
	t.Helper()
	ps := members(t, voters)
	elect(t, ps...)
	leader, transferee, others := ps[0], ps[1], slices.Concat(ps[:1], ps[2:])
	missed := leader.proposeAmong("before", others)
	if !leader.TransferLeadershipTo(transferee.ID()) {
		t.Fatal("the transfer has not started")
	}
	for range electionTicks - 1 {
		leader.Tick()
		settle(others...)
	}
	for _, m := range missed {
		transferee.step(m)
	}
	for _, m := range transferee.processReady().AfterSync {
		leader.step(m)
	}
	return ps
}

func ordersToCampaign(msgs []*raftpb.Message) []*raftpb.Message {
	return slices.DeleteFunc(slices.Clone(msgs), func(m *raftpb.Message) bool { return m.GetType() != raftpb.MsgTimeoutNow })
}

// The transport lets the order to campaign overtake entries. So the transferee would lack a write of the same Ready.
func TestNoWriteBesideTheOrderToCampaign(t *testing.T) {
	ps := lateTransfer(t, 3)
	leader, transferee := ps[0], ps[1]
	leader.Tick()
	leader.proposeAmong("between", []*peer{leader, ps[2]})
	transferee.inbox = ordersToCampaign(leader.late)
	settle(ps...)
	if !transferee.Serving() {
		t.Errorf("the transferee does not serve; the former leader has applied %v, and leads: %t", leader.ours, leader.Leading())
	}
}

func TestNoSecondTransfereeBesideTheOrderToCampaign(t *testing.T) {
	ps := lateTransfer(t, 3)
	leader := ps[0]
	leader.Tick()
	leader.step(&raftpb.Message{ // the tick has made all members inactive
		Type: raftpb.MsgHeartbeatResp.Enum(), From: new(uint64(ps[2].ID())), To: new(uint64(leader.ID())), Term: new(leader.Term()),
	})
	leader.TransferLeadershipTo(ps[2].ID())
	if orders := ordersToCampaign(leader.processReady().AfterSync); len(orders) != 1 {
		t.Errorf("%d members are told to campaign, want 1", len(orders))
	}
}

// The transferee never campaigns, and loses messages all the time. raft repeats its order after each probe. If that extended the wait, the
// next transfer would start during it, and the leader would never accept a write.
func TestRepeatedTransfersLetWritesThrough(t *testing.T) {
	ps := members(t, 2)
	elect(t, ps...)
	leader, transferee := ps[0], ps[1]
	exchange := func() {
		for leader.HasReady() || transferee.HasReady() {
			for i, p := range ps {
				rd := p.processReady()
				for _, m := range slices.Concat(rd.BeforeSync, rd.AfterSync) {
					if m.GetType() != raftpb.MsgTimeoutNow {
						ps[1-i].step(m)
					}
				}
			}
		}
	}
	for tick := range 15 * electionTicks {
		leader.Tick()
		leader.Unreachable(transferee.ID())
		leader.TransferLeadership()
		exchange()
		if err := leader.Propose([]byte("write"), tick); err != nil {
			t.Fatal(err)
		}
		exchange()
	}
	if len(leader.ours) == 0 {
		t.Errorf("all %d writes were refused", len(leader.dropped))
	}
}

// proposeAmong proposes a write whose tag is its text, and delivers messages among some peers. It returns its messages to the others.
func (p *peer) proposeAmong(text string, reached []*peer) (undelivered []*raftpb.Message) {
	p.t.Helper()
	if err := p.Propose([]byte(text), text); err != nil {
		p.t.Fatal(err)
	}
	sent := len(p.early)
	settle(reached...)
	return slices.DeleteFunc(slices.Clone(p.early[sent:]), func(m *raftpb.Message) bool {
		return slices.ContainsFunc(reached, func(to *peer) bool { return uint64(to.ID()) == m.GetTo() })
	})
}
