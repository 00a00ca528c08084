package replica_test

import "testing"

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
