package admission

import (
	"math"
	"time"
)

const (
	// Each core may have the work of leastSpan plus spanCommits commits running. A transaction takes up to about that many.
	leastSpan   = 2500 * time.Microsecond
	spanCommits = 4
	// measureInterval is how often a Gate with requests measures its node.
	measureInterval = 10 * time.Millisecond
	// A busy node goes by the shortest round trip of the last one or two periods of this length.
	roundTripPeriod = 15 * time.Second
)

// Capacity is what the bound of a node follows.
type Capacity struct {
	Cores     float64       // that the node can really use
	Fsync     time.Duration // of the slowest disk that a commit may need, without queues
	RoundTrip time.Duration // to the farthest node; load may have lengthened it
}

// renewBound measures the node, if that is due. A longer round trip counts at once only on an idle node. Otherwise load would raise the
// bound, and the bound the load. That nothing runs is not enough: a flood whose clients lack CPU time has such moments too.
func (g *Gate) renewBound(now time.Duration) {
	if at := g.measureAt.Load(); int64(now) < at || !g.measureAt.CompareAndSwap(at, int64(now+measureInterval)) {
		return
	}
	c := g.measure() // without mu, because it takes the locks of other parts
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.running) == 0 && now >= g.busyUntil {
		g.roundTrips = lowest{current: c.RoundTrip, previous: c.RoundTrip, since: now}
	}
	g.span = leastSpan + spanCommits*(c.Fsync+g.roundTrips.add(c.RoundTrip, now))
	// A request uses one core at a time, so the bound has room for one of any size on each core. The estimate of cores exceeds those in
	// use, and rounding it up lets a node find out whether it gets one more. The bound is a multiple of the largest share, or a further
	// request would start in the remainder.
	slots := max(int64(math.Ceil(c.Cores)), leastSlots)
	g.largest = max(int64(c.Cores*float64(g.span))/(slots*int64(Unit)), 1)
	g.bound = slots * g.largest
}

// leastSlots is how many requests of any size always fit, so that one computes while the other waits for disk and network.
const leastSlots = 2

// lowest has the lowest measurements of this period and of the one before.
type lowest struct {
	current, previous time.Duration
	since             time.Duration // when this period began
}

// add returns the lowest of both periods.
func (l *lowest) add(d, now time.Duration) time.Duration {
	if now-l.since >= roundTripPeriod {
		*l = lowest{current: d, previous: l.current, since: now}
	}
	l.current = min(l.current, d)
	return min(l.current, l.previous)
}
