package admission

import (
	"container/heap"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Unit is the CPU time of one unit of work.
const Unit = 30 * time.Microsecond

const (
	// A client is alone if no other one has sent a request for aloneAfter. Each core may then have aloneSpan more.
	aloneAfter = 10 * time.Second
	aloneSpan  = 35 * time.Millisecond
	// expressPart is the part of the bound that a client may have running when it uses the express lane: a quarter.
	expressPart = 4

	// A request gives up when only leastLeft of its timeout and the time of its share are left, or half of a shorter timeout. So one that
	// starts can still finish.
	leastLeft = time.Second
	// refusalPause is how long a request waits that its client's limit cannot admit in time. A refused client soon returns, so refusing at
	// once would let it spend the node's CPU time on refusals.
	refusalPause = time.Second
)

// ErrOverloaded is returned when other requests leave no room for one in time.
var ErrOverloaded = errors.New("this node has more requests than it can start in time: send fewer at a time; ringkv top names the busiest clients")

// LimitError is returned when the limit of its client does not let a request start in time.
type LimitError struct {
	Token string // its name
	Limit int64
}

func (e *LimitError) Error() string {
	return fmt.Sprintf("the token %q has reached its limit of %d units of work a second at this node: "+
		"send less, or raise the limit with ringkv token limit", e.Token, e.Limit)
}

// Request is what a Gate knows of a request before it starts.
type Request struct {
	Client  Client
	Kind    Kind
	Work    float64       // as far as it is known; the Gate adds what recent requests of this client and kind have needed beyond that
	Timeout time.Duration // within which it must end
}

// Gate admits the requests of one node. It is safe for concurrent use.
type Gate struct {
	cores      float64
	commitTime func() time.Duration
	epoch      time.Time    // all times are durations since then
	measureAt  atomic.Int64 // when commitTime is called next

	mu       sync.Mutex    // guards the fields below, and those of all clients and shares
	span     time.Duration // for which each core may have work running
	commits  lowest
	clients  map[Client]*client
	forgetAt time.Duration
	accounts map[string]*account // by the name of a token
	ready    readyClients        // those with a queue that their limit does not hold back
	turns    uint64              // counts the requests that have started, and new clients

	running  []*Share // those that count in main or in express
	main     int64
	express  int64
	expireAt time.Duration // no share expires earlier
	expiry   *time.Timer   // set while clients are ready

	latest      *client       // of the last request
	sharedUntil time.Duration // latest is not alone until then
}

// New returns the Gate of a node with so many cores. commitTime returns the time that a commit takes at present.
func New(cores float64, commitTime func() time.Duration) *Gate {
	return &Gate{
		cores: cores, commitTime: commitTime, span: leastSpan, epoch: time.Now(), clients: make(map[Client]*client), accounts: make(map[string]*account),
	}
}

func (g *Gate) now() time.Duration { return time.Since(g.epoch) }

// Enter waits until r may start. The caller must end the share. Errors: ErrOverloaded, also if ctx ends; *LimitError.
func (g *Gate) Enter(ctx context.Context, r *Request) (_ *Share, waited time.Duration, _ error) {
	arrived := g.now()
	g.renewSpan(arrived)
	s := &Share{gate: g, kind: r.Kind, known: r.Work, slot: noSlot}
	patience, started := g.arrive(s, r, arrived)
	if started {
		return s, 0, nil
	}
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-s.turn:
		return s, s.Waited(), nil
	case <-timer.C:
	case <-ctx.Done():
	}
	if err := g.giveUp(s); err != nil {
		return nil, g.now() - arrived, err
	}
	return s, s.Waited(), nil
}

// sharedBound returns the work that may run while several clients are active.
func (g *Gate) sharedBound() int64 { return g.boundOf(g.span) }

// boundOf returns the work that keeps all cores busy for a span. It is at least 2, so that half of it is a share.
func (g *Gate) boundOf(span time.Duration) int64 {
	return max(int64(g.cores*float64(span))/int64(Unit), 2)
}

// bound returns the work that may run now.
func (g *Gate) bound(now time.Duration) int64 {
	if now >= g.sharedUntil {
		return g.boundOf(g.span + aloneSpan)
	}
	return g.sharedBound()
}

// arrive starts s, or queues it. It returns how long s may then wait.
func (g *Gate) arrive(s *Share, r *Request, now time.Duration) (patience time.Duration, started bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.clientOf(&r.Client, now)
	if g.latest != nil && g.latest != c {
		g.sharedUntil = max(g.sharedUntil, g.latest.seen+aloneAfter)
	}
	g.latest = c
	s.client = c
	s.arrived = now
	defer c.noteDemand(g.sharedBound(), now)
	if c.queue.Len() == 0 && c.hasAllowance(now) && g.startAtOnce(s, now) {
		return 0, true
	}
	patience = r.Timeout - min(r.Timeout/2, leastLeft+g.hold(s))
	if c.delay() > patience {
		patience = min(patience, refusalPause)
	} else {
		s.queued = s.estimate()
	}
	c.enqueue(s)
	g.schedule(c, now)
	g.dispatch(now)
	return patience, false
}

// startAtOnce starts the request of a client without a queue, if there is room for it.
func (g *Gate) startAtOnce(s *Share, now time.Duration) bool {
	if len(g.ready) == 0 && g.hasRoom(now) {
		g.start(s, &g.main, now)
		return true
	}
	bound := g.sharedBound()
	if g.express < bound && s.client.running+int64(s.estimate()) <= bound/expressPart {
		g.start(s, &g.express, now)
		return true
	}
	return false
}

// hasRoom reports whether another request may start in the main lane.
func (g *Gate) hasRoom(now time.Duration) bool {
	if g.main >= g.bound(now) && now >= g.expireAt {
		g.expire(now)
	}
	return g.main < g.bound(now)
}

// giveUp takes s out of its queue. It returns nil if s has started meanwhile.
func (g *Gate) giveUp(s *Share) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.place == nil {
		return nil
	}
	c, now := s.client, g.now()
	limited := c.limit > 0 && c.slot == noSlot
	c.dequeue(s, now)
	g.schedule(c, now)
	if limited {
		c.account.limited++
		return &LimitError{Token: c.id.TokenName, Limit: c.limit}
	}
	c.account.overloaded++
	return ErrOverloaded
}

// schedule puts c where it belongs after a change of its queue or allowance: among the ready clients, behind a timer, or nowhere.
func (g *Gate) schedule(c *client, now time.Duration) {
	waits := c.queue.Len() > 0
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
		c := g.ready[0]
		s, _ := c.queue.Front().Value.(*Share)
		c.dequeue(s, now)
		g.start(s, &g.main, now)
		close(s.turn)
		g.schedule(c, now)
	}
	if len(g.ready) > 0 {
		g.wakeAfter(&g.expiry, g.expireAt-now, nil)
	}
}

// wakeAfter sets a timer that schedules c, unless that is nil, and then dispatches.
func (g *Gate) wakeAfter(timer **time.Timer, d time.Duration, c *client) {
	if *timer != nil {
		(*timer).Reset(d)
		return
	}
	*timer = time.AfterFunc(d, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		now := g.now()
		if c != nil {
			g.schedule(c, now)
		}
		g.dispatch(now)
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
	g.schedule(c, now)
	g.dispatch(now)
}
