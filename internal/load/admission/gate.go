package admission

import (
	"container/heap"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Unit is the CPU time of one unit of work.
const Unit = 30 * time.Microsecond

const (
	// A request gives up when only leastLeft of its timeout and the time of its share are left, or half of a shorter timeout. So one that
	// starts can still finish.
	leastLeft = time.Second
	// refusalPause delays the refusal of a request that its client's limit cannot admit in time. A refused client soon returns, so refusing at
	// once would let it spend the node's CPU time on refusals.
	refusalPause = time.Second
)

// Request is what a Gate knows of a request before it starts.
type Request struct {
	Client  Client
	Name    string // that the sender gives itself
	Kind    Kind
	Work    float64       // as far as it is known; the Gate adds what recent requests of this client and kind have needed beyond that
	Timeout time.Duration // within which it must end
}

// Gate admits the requests of one node. It is safe for concurrent use.
type Gate struct {
	measure   func() Capacity
	epoch     time.Time    // all times are durations since then
	measureAt atomic.Int64 // when measure is called next

	mu         sync.Mutex    // guards the fields below, and those of all clients and shares
	span       time.Duration // for which each core may have work running
	bound      int64         // the work that keeps all cores busy for span
	largest    int64         // the largest share; bound is a multiple of it
	roundTrips lowest
	busyUntil  time.Duration // roundTripPeriod after the bound was last full

	clients  map[Client]*client
	forgetAt time.Duration
	accounts map[string]*account  // by the name of a token
	active   map[*client]struct{} // those with a share or a waiting request
	ready    readyClients         // those with a queue that their limit does not hold back
	turns    uint64               // counts the requests that have started, and new clients
	waiting  int                  // the requests in all queues

	running  []*Share      // those in the state holding
	work     int64         // the sum of their sizes
	expireAt time.Duration // no share expires earlier
	expiry   *time.Timer   // set while clients are ready
}

// New returns the Gate of a node. It calls measure only while requests arrive.
func New(measure func() Capacity) *Gate {
	return &Gate{
		measure: measure, span: leastSpan, bound: leastSlots, largest: 1, epoch: time.Now(),
		clients: make(map[Client]*client), accounts: make(map[string]*account), active: make(map[*client]struct{}),
	}
}

func (g *Gate) now() time.Duration { return time.Since(g.epoch) }

// Enter waits until r may start. The caller must end the share. Errors: ErrOverloaded, also if ctx ends; *LimitError.
func (g *Gate) Enter(ctx context.Context, r *Request) (_ *Share, waited time.Duration, _ error) {
	arrived := g.now()
	g.renewBound(arrived)
	s := &Share{gate: g, kind: r.Kind, known: r.Work, arrived: arrived}
	patience, started := g.arrive(s, r)
	if started {
		return s, 0, nil
	}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-s.decided:
	case <-timer.C:
		g.giveUp(s)
	case <-ctx.Done():
		g.giveUp(s)
	}
	if s.refusal != nil {
		return nil, g.now() - arrived, s.refusal
	}
	return s, s.Waited(), nil
}

// arrive starts s, or queues it. It returns how long s may then wait.
func (g *Gate) arrive(s *Share, r *Request) (patience time.Duration, started bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := s.arrived
	c := g.clientOf(&r.Client, now)
	s.client = c
	defer c.noteDemand(g.bound, now)
	mayStart := c.queues.Len() == 0 && c.hasAllowance(now) && (len(g.ready) == 0 && g.hasRoom(now) || g.isWithinPart(s))
	if mayStart || s.kind == Renewal {
		g.start(s, now)
		return 0, true
	}
	q := c.queueOf(queueKey{r.Name, r.Kind})
	patience = r.Timeout - min(r.Timeout/2, leastLeft+g.hold(s))
	if c.delay(q.work) > patience {
		patience = min(patience, refusalPause)
	} else {
		s.queuedWork = s.estimate()
	}
	g.enqueue(s, q)
	g.serve(c, now)
	return patience, false
}

// hasRoom reports whether the shares add up to less than the bound.
func (g *Gate) hasRoom(now time.Duration) bool {
	if g.work >= g.bound {
		g.busyUntil = now + roundTripPeriod
		if now >= g.expireAt {
			g.expire(now)
		}
	}
	return g.work < g.bound
}

// isWithinPart reports whether the client of s has at most an equal part of the bound if s starts. The parts of the other clients add up
// to less than the bound, so they cannot keep a waiting request from starting.
func (g *Gate) isWithinPart(s *Share) bool {
	clients := int64(len(g.active))
	if !s.client.isActive() {
		clients++
	}
	return s.client.running+g.sizeOf(s) <= g.bound/clients
}

// giveUp refuses s, unless it has started or was refused meanwhile.
func (g *Gate) giveUp(s *Share) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.state == queued {
		g.refuse(s, g.now())
	}
}

// refuse ends the wait of a queued request.
func (g *Gate) refuse(s *Share, now time.Duration) {
	c := s.client
	if s.isHeldByLimit(now) {
		c.account.limited++
		s.refusal = &LimitError{Token: c.id.TokenName, Limit: c.limit}
	} else {
		c.account.overloaded++
		s.refusal = ErrOverloaded
	}
	g.dequeue(s, now)
	s.become(ended)
	close(s.decided)
	g.schedule(c, now)
}

// serve starts what may start after a change of the queues, the shares or the allowance of c.
func (g *Gate) serve(c *client, now time.Duration) {
	g.schedule(c, now)
	g.dispatch(now)
	for c.slot != noSlot && g.isWithinPart(c.next()) {
		g.startNext(c, now)
	}
}

// schedule puts c where it belongs: among the ready clients, behind a timer, or nowhere.
func (g *Gate) schedule(c *client, now time.Duration) {
	waits := c.queues.Len() > 0
	ready := waits && c.hasAllowance(now)
	switch {
	case ready && c.slot == noSlot:
		heap.Push(&g.ready, c)
	case !ready && c.slot != noSlot:
		heap.Remove(&g.ready, c.slot)
	}
	if waits && !ready {
		g.wakeAfter(&c.refill, c.untilAllowance(), c)
	}
}

// dispatch starts queued requests while there is room.
func (g *Gate) dispatch(now time.Duration) {
	for len(g.ready) > 0 && g.hasRoom(now) {
		g.startNext(g.ready[0], now)
	}
	if len(g.ready) > 0 {
		g.wakeAfter(&g.expiry, g.expireAt-now, nil)
	}
}

// startNext starts the request of a ready client whose turn it is.
func (g *Gate) startNext(c *client, now time.Duration) {
	s := c.next()
	c.queues.MoveToBack(s.queue.turn)
	g.dequeue(s, now)
	g.start(s, now)
	close(s.decided)
	g.schedule(c, now)
}

// wakeAfter sets a timer that serves c, or that dispatches if c is nil.
func (g *Gate) wakeAfter(timer **time.Timer, d time.Duration, c *client) {
	if *timer != nil {
		(*timer).Reset(d)
		return
	}
	*timer = time.AfterFunc(d, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if c != nil {
			g.serve(c, g.now())
		} else {
			g.dispatch(g.now())
		}
	})
}

// SetLimit sets the work a second that a client gets; 0 means no limit. The Gate forgets it when the client has been idle for a minute.
func (g *Gate) SetLimit(id Client, limit int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.now()
	if known := g.clients[id]; known == nil && limit == 0 {
		return
	}
	c := g.clientOf(&id, now)
	c.setLimit(limit, now)
	g.serve(c, now)
}
