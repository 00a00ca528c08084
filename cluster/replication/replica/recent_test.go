package replica_test

import "testing"

// A member of a busy group always lacks the entries that are under way. That must not keep it from leading, or from being promoted.
func TestOnlyOlderEntriesCountAsLag(t *testing.T) {
	for ticks, caughtUp := range map[int]bool{2: true, 6: false} {
		ps := members(t, 3)
		elect(t, ps...)
		for range 1000 {
			propose(t, ps[0], "w")
		}
		for range ticks {
			settle(ps[0], ps[1])
			ps[0].Tick()
		}
		if got := ps[0].TransferLeadershipTo(ps[2].ID()); got != caughtUp {
			t.Errorf("a member that has lacked 1,000 entries for %d ticks counts as caught up: %t", ticks, got)
		}
	}
}
