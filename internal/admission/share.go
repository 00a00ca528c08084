package admission

import (
	"container/heap"
	"container/list"
	"math"
	"time"
)

// noSlot is the index of what is not in its slice.
const noSlot = -1

// Share is the part of the bound that a request holds. Its methods are safe for concurrent use.
type Share struct {
	gate   *Gate
	client *client
	kind   Kind
	known  float64 // Request.Work

	arrived time.Duration
	place   *list.Element // in the queue of its client; nil if it does not wait
	queued  float64       // what it adds to client.queued
	turn    chan struct{} // closed when it starts after a wait

	since    time.Duration // when it started
	charged  float64       // to the allowance of its client, at its start
	size     int64         // what it adds to lane and to client.running, while it has a slot
	lane     *int64        // Gate.main or Gate.express
	slot     int           // in Gate.running
	expireAt time.Duration
	released bool // its request has waited for something else, so its duration says nothing about the node's queues
}

func (s *Share) estimate() float64 { return s.known + s.client.recent[s.kind].surplus }

// holdWork is how many times its own work a request may take on a busy node.
const holdWork = 8

// hold returns the time after which the share of a request expires. Requests that stand in the node's queues take about as long as the
// recent ones of their client, so their shares last. Those that wait for a frozen node do not end, so they do not raise that time, and a
// crowd of them passes the gate quickly.
func (g *Gate) hold(s *Share) time.Duration {
	return g.span + 2*s.client.recent[s.kind].took + time.Duration(holdWork*s.estimate())*Unit
}

// start gives s its share. That is at most half of the bound, so that a large request overlaps with another one's waits for disk and
// network.
func (g *Gate) start(s *Share, lane *int64, now time.Duration) {
	c := s.client
	s.since = now
	s.charged = s.estimate()
	s.size = min(int64(math.Ceil(s.charged)), g.bound(now)/2)
	s.lane = lane
	s.slot = len(g.running)
	s.expireAt = now + g.hold(s)
	g.running = append(g.running, s)
	g.expireAt = min(g.expireAt, s.expireAt)
	g.turns++
	c.lastTurn = g.turns
	c.charge(s.charged, now)
	g.count(s, s.size)
}

// count adds to the work that runs in the lane of s, and for its client.
func (g *Gate) count(s *Share, size int64) {
	*s.lane += size
	s.client.running += size
	if s.client.slot != noSlot {
		heap.Fix(&g.ready, s.client.slot)
	}
}

// takeBack ends the share of s, if it still has one.
func (g *Gate) takeBack(s *Share) {
	if s.slot == noSlot {
		return
	}
	last := len(g.running) - 1
	g.running[s.slot] = g.running[last]
	g.running[s.slot].slot = s.slot
	g.running[last] = nil
	g.running = g.running[:last]
	s.slot = noSlot
	g.count(s, -s.size)
}

// expire takes back the shares whose time is over.
func (g *Gate) expire(now time.Duration) {
	g.expireAt = math.MaxInt64
	for i := len(g.running) - 1; i >= 0; i-- {
		if s := g.running[i]; now >= s.expireAt {
			g.takeBack(s)
		} else {
			g.expireAt = min(g.expireAt, s.expireAt)
		}
	}
}

// Waited returns how long its request has waited to start.
func (s *Share) Waited() time.Duration { return s.since - s.arrived }

// largeWork is the known work of a request that writes about 64 keys.
const largeWork = 48

// Release lets other requests use the share, because its request waits for something else. A large request keeps its share until that
// expires. It uses so many keys that it waits for others whenever too many run, so each release would cause more releases.
func (s *Share) Release() {
	g := s.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	s.released = true
	if s.slot != noSlot && s.known < largeWork {
		g.takeBack(s)
		g.dispatch(g.now())
	}
}

// End reports the work that the request has really caused. It must be called once.
func (s *Share) End(work float64) {
	g, c := s.gate, s.client
	now := g.now()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.takeBack(s)
	c.seen = max(c.seen, now)
	c.account.work += work
	c.busyWork += work
	c.recent[s.kind].addWork(work - s.known)
	if !s.released {
		c.recent[s.kind].addTime(now - s.since)
	}
	c.charge(work-s.charged, now)
	g.schedule(c, now)
	g.dispatch(now)
}
