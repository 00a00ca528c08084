package admission

import (
	"container/heap"
	"container/list"
	"fmt"
	"math"
	"time"
)

// noSlot is the index of a client that is not ready.
const noSlot = -1

// state is the stage of a request. One that is queued may also end at once.
//
//	arriving ──► queued ──► holding ──► shareless ──► ended
//	    └──────────────────────▲
type state uint8

const (
	arriving  state = iota
	queued          // for its turn
	holding         // it runs, and has a share
	shareless       // it runs, and has lost its share
	ended           // or refused
)

func (s state) String() string {
	return [...]string{"arriving", "queued", "holding", "shareless", "ended"}[s]
}

// successors has a bit for each state that may follow one.
var successors = [...]uint8{
	arriving:  1<<queued | 1<<holding,
	queued:    1<<holding | 1<<ended,
	holding:   1 << shareless,
	shareless: 1 << ended,
	ended:     0,
}

// Share is the part of the bound that a request holds. Its methods are safe for concurrent use.
type Share struct {
	gate    *Gate
	client  *client
	kind    Kind
	state   state
	known   float64 // Request.Work
	arrived time.Duration

	// While it waits:
	queue      *queue
	place      *list.Element // in queue
	queuedWork float64       // its estimate; 0 if the limit cannot admit it in time
	decided    chan struct{} // closed when it starts or is refused
	refusal    error

	// Since its start:
	since    time.Duration
	charged  float64 // its estimate, which the allowance of its client has paid
	deposit  float64 // what the allowance has paid beyond that
	size     int64   // what it adds to Gate.work and client.running, while it is holding
	slot     int     // in Gate.running
	expireAt time.Duration
	released bool // its request has waited for something else, so its duration says nothing about the node's queues
}

func (s *Share) become(next state) {
	if successors[s.state]&(1<<next) == 0 {
		panic(fmt.Sprintf("admission: a request that is %v becomes %v", s.state, next))
	}
	s.state = next
}

func (s *Share) estimate() float64 { return s.known + s.client.recent[s.kind].surplus }

// isHeldByLimit reports whether s waits for the limit of its client. A client that waits only for room soon has all its allowance again.
func (s *Share) isHeldByLimit(now time.Duration) bool {
	c := s.client
	c.charge(0, now)
	return c.limit > 0 && (s.queuedWork == 0 || c.allowance < float64(c.limit)/2)
}

// A request of up to smallWork has a share of at most smallShare. Such requests get much cheaper if many share system calls, messages and
// fsyncs. Deep queues of larger ones only add delay. A transaction of up to smallTxnWork has the same discount, because it may be a small
// request in each of its partitions.
const (
	smallWork    = 16
	smallShare   = 4
	smallTxnWork = 64
)

// sizeOf returns the share that s would get.
func (g *Gate) sizeOf(s *Share) int64 {
	size := max(int64(math.Ceil(s.estimate())), 1)
	switch {
	case size <= smallWork:
		size = min(size, smallShare)
	case size <= smallTxnWork && s.kind == Txn:
		size = size * smallShare / smallWork
	}
	return min(size, g.largest)
}

// holdWork is how many times its own work a request may take on a busy node.
const holdWork = 8

// hold returns the time after which the share of a request expires. Requests that stand in the node's queues take about as long as the
// recent ones of their client, so their shares last. Those that wait for a frozen node do not end, so they do not raise that time, and a
// crowd of them passes the gate quickly.
func (g *Gate) hold(s *Share) time.Duration {
	return g.span + 2*s.client.recent[s.kind].took + time.Duration(holdWork*s.estimate())*Unit
}

// start gives s its share.
func (g *Gate) start(s *Share, now time.Duration) {
	c := s.client
	s.become(holding)
	s.since = now
	s.charged = s.estimate()
	if c.recent[s.kind].count == 0 && s.kind != Renewal {
		s.deposit = max(float64(c.limit)-s.charged, 0)
	}
	s.size = g.sizeOf(s)
	s.slot = len(g.running)
	s.expireAt = now + g.hold(s)
	g.running = append(g.running, s)
	g.expireAt = min(g.expireAt, s.expireAt)
	g.turns++
	c.lastTurn = g.turns
	s.charge(s.charged+s.deposit, now)
	g.count(c, s.size)
}

// charge takes work from the allowance of the client. Nothing holds renewals back, so they stop adding to its debt at a second's allowance.
func (s *Share) charge(work float64, now time.Duration) {
	c := s.client
	if s.kind != Renewal || c.hasAllowance(now) || c.allowance > -float64(c.limit) {
		c.charge(work, now)
	}
}

// count adds to the work that runs.
func (g *Gate) count(c *client, size int64) {
	g.work += size
	c.running += size
	g.noteActivity(c)
	if c.slot != noSlot {
		heap.Fix(&g.ready, c.slot)
	}
}

// takeBack ends the share of s, if it still has one.
func (g *Gate) takeBack(s *Share) {
	if s.state != holding {
		return
	}
	s.become(shareless)
	last := len(g.running) - 1
	g.running[s.slot] = g.running[last]
	g.running[s.slot].slot = s.slot
	g.running[last] = nil
	g.running = g.running[:last]
	g.count(s.client, -s.size)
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

// Release lets other requests use the share, because its request waits for something else. It does nothing after End.
func (s *Share) Release() {
	g := s.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.released || s.state == ended {
		return
	}
	s.released = true
	g.settle(s, 0, g.now())
}

// End reports the work that the request has really caused. It must be called once.
func (s *Share) End(work float64) {
	g, c := s.gate, s.client
	now := g.now()
	g.mu.Lock()
	defer g.mu.Unlock()
	c.seen = max(c.seen, now)
	c.account.work += work
	c.busyWork += work
	c.recent[s.kind].addWork(work - s.known)
	if !s.released {
		c.recent[s.kind].addTime(now - s.since)
	}
	g.settle(s, work-s.charged, now)
	s.become(ended)
}

// settle takes back the share of s, returns its deposit, and charges further work.
func (g *Gate) settle(s *Share, work float64, now time.Duration) {
	g.takeBack(s)
	s.charge(work-s.deposit, now)
	s.deposit = 0
	g.serve(s.client, now)
}
