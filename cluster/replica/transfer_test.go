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
			ps := members(t, voters)
			elect(t, ps...)
			leader, transferee := ps[0], ps[1]
			others := slices.Concat(ps[:1], ps[2:])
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
