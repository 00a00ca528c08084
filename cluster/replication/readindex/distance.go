package readindex

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ringkv/ringkv/ring"
)

// sameDistance is by how much round trips may differ, besides a quarter of the shorter one, and still count as equal. Groups share their
// requests among voters that are equally near.
const sameDistance = time.Millisecond

// asNearAs returns the longest round trip that counts as equal to this one.
func asNearAs(roundTrip time.Duration) time.Duration { return roundTrip + roundTrip/4 + sameDistance }

// SetRoundTrips sets the measured round trips to other nodes; tick is the time between two calls of Tick. A node without one counts as near.
// The owner should call it about once a second while there are reads.
func (t *Tracker) SetRoundTrips(roundTrips map[ring.NodeID]time.Duration, tick time.Duration) {
	nearest, farthest := time.Duration(math.MaxInt64/2), time.Duration(0)
	for _, id := range slices.Sorted(maps.Keys(roundTrips)) {
		p := t.peer(id)
		p.roundTrip, p.travel = roundTrips[id], int(roundTrips[id]/tick)
		p.timeout = max(p.timeout, minTimeout+p.travel)
		nearest, farthest = min(nearest, p.roundTrip), max(farthest, p.roundTrip)
	}
	wasUneven := t.uneven
	if t.uneven = farthest > asNearAs(nearest); t.uneven || wasUneven {
		t.cover = nil
	}
	for _, p := range t.allPeers {
		// No read asks a slow node while others answer. So a near one that has recovered would never be used again.
		if t.uneven && p.slow && !p.awaiting && asNearAs(p.roundTrip) < farthest {
			t.addRequest(p)
		}
	}
}

// nearLimit returns the longest round trip of a voter that is not distant: that of the fastest majority among the voters that answer in
// time. need is how many other nodes a majority takes.
func (t *Tracker) nearLimit(g *ledGroup, voters []uint64, need int) time.Duration {
	if !t.uneven || need <= 0 {
		return math.MaxInt64
	}
	roundTrips := make([]time.Duration, 0, 8)
	for _, id := range g.otherVoters {
		if p := t.peer(id.Node()); !p.slow && !p.askLast && slices.Contains(voters, uint64(id)) {
			roundTrips = append(roundTrips, p.roundTrip)
		}
	}
	if len(roundTrips) < need {
		return math.MaxInt64
	}
	slices.Sort(roundTrips)
	return asNearAs(roundTrips[need-1])
}
