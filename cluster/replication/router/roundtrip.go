package router

import (
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/ring"
)

const (
	// MaxRoundTrip is the upper limit of a measured round trip, and so of every wait that is derived from one.
	MaxRoundTrip = 500 * time.Millisecond
	// roundTripSamples is how many measurements of a link count. The shortest of them is its round trip: the others have waited in queues.
	roundTripSamples = 4
)

// roundTrips has the last measurements of the link to each node. The zero value is ready.
type roundTrips struct {
	mu      sync.Mutex // guards samples
	samples map[ring.NodeID][]time.Duration
}

func (t *roundTrips) note(id ring.NodeID, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.samples == nil {
		t.samples = make(map[ring.NodeID][]time.Duration)
	}
	s := t.samples[id]
	if len(s) == roundTripSamples {
		s = slices.Delete(s, 0, 1)
	}
	t.samples[id] = append(s, min(took, MaxRoundTrip))
}

func (t *roundTrips) of(id ring.NodeID) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.samples[id]; len(s) > 0 {
		return slices.Min(s)
	}
	return 0
}

// NoteRoundTrip notes how long a direct call took that its receiver answers at once.
func (r *Router) NoteRoundTrip(id ring.NodeID, took time.Duration) { r.roundTrips.note(id, took) }

// RoundTrip is the time that the network takes to a node and back, at most MaxRoundTrip. It is 0 for this node, and for one that has never
// answered.
func (r *Router) RoundTrip(id ring.NodeID) time.Duration { return r.roundTrips.of(id) }

// LongestRoundTrip is the longest RoundTrip to a node that this one has a stream to. Its cost grows with the number of nodes.
func (r *Router) LongestRoundTrip() (longest time.Duration) {
	if r.peers == nil {
		return 0
	}
	for _, id := range r.connected() {
		longest = max(longest, r.RoundTrip(id))
	}
	return longest
}

// Allow returns the time limit of a step that takes up to base besides so many round trips to any nodes. It is at most
// base + roundTrips × MaxRoundTrip.
func (r *Router) Allow(base time.Duration, roundTrips int) time.Duration {
	return base + time.Duration(roundTrips)*r.LongestRoundTrip()
}

// RoundTrips returns the RoundTrip to each node that has ever answered. It takes no lock of the transport.
func (r *Router) RoundTrips() map[ring.NodeID]time.Duration {
	r.roundTrips.mu.Lock()
	defer r.roundTrips.mu.Unlock()
	all := make(map[ring.NodeID]time.Duration, len(r.roundTrips.samples))
	for id, s := range r.roundTrips.samples {
		all[id] = slices.Min(s)
	}
	return all
}
