package replica_test

import "testing"

// A follower rests for less than the election timeout. Then it campaigns as if raft had got every tick.
func TestRestEndsBeforeElectionTimeout(t *testing.T) {
	ps := members(t, 3)
	elect(t, ps...)
	for range 10 {
		ps[0].Tick()
		settle(ps...)
	}
	follower, rested := ps[1], 0
	for ticks := 1; !follower.HasReady(); ticks++ {
		if ticks >= 2*electionTicks {
			t.Fatal("no campaign after twice the election timeout")
		}
		if follower.Tick(); follower.Resting() {
			rested++
		}
	}
	if rested != electionTicks-1 || follower.Resting() {
		t.Errorf("it rested for %d ticks, want %d; it rests while it campaigns: %t", rested, electionTicks-1, follower.Resting())
	}
}
