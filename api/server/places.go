package server

import (
	"container/list"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
)

// places limits the open connections, because each needs a file, and a node whose storage cannot open a file has to stop. Clients and
// strangers have separate limits, so that neither can keep the other out.
//
// A connection begins as a stranger. With its first accepted request that is not for monitoring, it takes a place among the clients. If
// none is free, the client that has been idle longest is closed, or else the request waits. When there are too many strangers, the oldest
// are closed.
//
//	stranger ──► client ──► closed
//	   │  ▲        ▲           ▲
//	   ▼  │        │           │
//	  waiting ─────┘───────────┘ (strangers too)
type places struct {
	clientLimit   int
	strangerLimit int           // includes those that wait for a place
	left          chan struct{} // has a token when a stranger has left

	mu        sync.Mutex // guards the fields below, and those of openConn that say so
	clients   int
	strangers *list.List  // of *openConn, the oldest first
	waiting   []*openConn // in order of arrival
}

// openConn is one open connection.
type openConn struct {
	net.Conn
	isClient atomic.Bool
	heard    atomic.Bool // a stranger has sent something that is not answered yet

	since    time.Time     // time at which it became a stranger; guarded by places.mu, as are the fields below
	stranger *list.Element // nil if it is no stranger
	place    chan struct{} // closed when it gets a place for which it waits
	closed   bool
}

const (
	// maxStrangers is the length of Linux's queue of new connections. Thousands of clients connect at once after a node has restarted.
	maxStrangers = 4096
	// Strangers are closed after these times if there are too many: soon if they are silent, later if they have begun a TLS handshake or
	// a request.
	silentGrace = 100 * time.Millisecond
	heardGrace  = time.Second

	placeTimeout = 3 * time.Second // for which a request waits for a place
)

func newPlaces(clients int) *places {
	return &places{
		clientLimit: clients, strangerLimit: min(max(clients/4, 2), maxStrangers),
		left: make(chan struct{}, 1), strangers: list.New(),
	}
}

// add adds a new connection as a stranger. There must be room.
func (p *places) add(accepted net.Conn) *openConn {
	c := &openConn{Conn: accepted}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.addStranger(c)
	return c
}

// addStranger adds c to the strangers. mu is held.
func (p *places) addStranger(c *openConn) {
	c.since = time.Now()
	c.stranger = p.strangers.PushBack(c)
}

// removeStranger removes c from the strangers and from those that wait. mu is held.
func (p *places) removeStranger(c *openConn) {
	if c.stranger != nil {
		p.strangers.Remove(c.stranger)
		c.stranger = nil
	}
	if i := slices.Index(p.waiting, c); i >= 0 {
		p.waiting = slices.Delete(p.waiting, i, i+1)
	}
	select {
	case p.left <- struct{}{}:
	default:
	}
}

// addClient gives c a place. mu is held.
func (p *places) addClient(c *openConn) {
	p.removeStranger(c)
	p.clients++
	c.isClient.Store(true)
}

// remove removes a connection that is closed, and gives its place to the next one that waits.
func (p *places) remove(c *openConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.closed {
		return
	}
	c.closed = true
	if !c.isClient.Load() {
		p.removeStranger(c)
		return
	}
	p.clients--
	if len(p.waiting) > 0 {
		next := p.waiting[0]
		p.addClient(next)
		close(next.place)
	}
}

// oldestStranger returns a stranger to close if there are too many: full reports that. It returns nil while all may still stay.
func (p *places) oldestStranger() (c *openConn, full bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.strangers.Len()+len(p.waiting) < p.strangerLimit {
		return nil, false
	}
	now := time.Now()
	for e := p.strangers.Front(); e != nil; e = e.Next() {
		c, _ := e.Value.(*openConn)
		switch age := now.Sub(c.since); {
		case age < silentGrace:
			return nil, true
		case age >= heardGrace || !c.heard.Load():
			return c, true
		}
	}
	return nil, true
}

// admit gives c a place among the clients. closeIdle closes a client that is idle, if there is one. Errors: api.ErrOverloaded, and that of
// ctx.
func (p *places) admit(ctx context.Context, c *openConn, closeIdle func() bool) error {
	if c.isClient.Load() {
		return nil
	}
	p.mu.Lock()
	if p.clients < p.clientLimit && !c.closed {
		p.addClient(c)
		p.mu.Unlock()
		return nil
	}
	if len(p.waiting) >= p.strangerLimit/2 || c.closed { // others must still be able to ask for the node's health
		p.mu.Unlock()
		return p.full()
	}
	p.removeStranger(c)
	p.waiting = append(p.waiting, c)
	c.place = make(chan struct{})
	p.mu.Unlock()
	return p.await(ctx, c, closeIdle)
}

// idleCheckInterval is how often a request that waits for a place checks for idle clients.
const idleCheckInterval = 250 * time.Millisecond

func (p *places) await(ctx context.Context, c *openConn, closeIdle func() bool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, placeTimeout, p.full())
	defer cancel()
	ticker := time.NewTicker(idleCheckInterval)
	defer ticker.Stop()
	for {
		closeIdle()
		select {
		case <-c.place:
			return nil
		case <-ticker.C:
		case <-ctx.Done():
			if p.giveUp(c) {
				return context.Cause(ctx)
			}
			return nil
		}
	}
}

// giveUp makes a connection that waits a stranger again. It returns false if the connection has got its place.
func (p *places) giveUp(c *openConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.isClient.Load() {
		return false
	}
	if !c.closed {
		p.removeStranger(c)
		p.addStranger(c)
	}
	return true
}

func (p *places) full() error {
	return detailed{api.ErrOverloaded, fmt.Sprintf("all %d client connections of this node are busy: use another node, or raise its limit of open files (ulimit -n) and --memory-bytes", p.clientLimit)}
}
