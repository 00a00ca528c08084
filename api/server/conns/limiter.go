// Package conns accepts the connections of the HTTP server, limits their number, and counts their goroutines. It reads no request:
// the server tells it which connections belong to clients. It also finds out whether a client has given its request up.
package conns

import (
	"container/list"
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/metric"
	"github.com/ringkv/ringkv/internal/routine"
)

// Limiter limits the open connections, because each needs a file, and a node whose storage cannot open a file has to stop. Clients and
// strangers have separate limits, so that neither can keep the other out.
//
// A connection begins as a stranger. With its first accepted request that is not for monitoring, it takes a place among the clients. If
// there is none for its client (hasPlaceFor), an idle connection or a watch is closed (makeRoom), or else the request waits. When too many
// connections are unauthenticated, the oldest are closed.
//
//	stranger ──► client ──► closed
//	   │  ▲        ▲           ▲
//	   ▼  │        │           │
//	  waiting ─────┘───────────┘ (strangers too)
type Limiter struct {
	clientLimit   int
	strangerLimit int           // includes those that wait for a place
	left          chan struct{} // has a token when a stranger has left
	evicted       atomic.Uint64 // strangers that were closed to make room
	displaced     atomic.Uint64 // idle clients that were closed to make room
	refused       atomic.Uint64 // requests that got ErrFull
	running       sync.WaitGroup
	open          atomic.Int64 // the count of running
	clock         stallClock

	mu              sync.Mutex // guards the fields below, and those of Open that say so
	all             map[*Open]struct{}
	clients         int
	owners          map[admission.Client]*owner
	watches         int        // of all owners
	unauthenticated *list.List // of *Open, the oldest first
	waiting         []*Open    // in order of arrival
}

// Open is an open connection. It tells its Limiter what happens to it.
type Open struct {
	net.Conn
	limiter  *Limiter
	isClient atomic.Bool
	heard    atomic.Bool  // a stranger has sent something that is not answered yet
	answered atomic.Int64 // the time of the last answer, on the stallClock
	presence presence

	since    time.Time     // time at which it became a stranger; guarded by Limiter.mu, as are the fields below
	stranger *list.Element // nil if it is no stranger
	place    chan struct{} // closed when it gets a place for which it waits
	closed   bool
	request  Request
	// replaces says that its own client or the one with the most connections has lost one for this one, which may therefore take any free
	// place. Without that, a client far beyond its share could not renew its pool, however many of its connections were idle.
	replaces bool
	owner    *owner // nil until it has a place
}

// IsStranger reports whether c has no place among the clients. It is false for nil.
func (c *Open) IsStranger() bool { return c != nil && !c.isClient.Load() }

// Answered says that the request on c has its response. A stranger may then be closed if there are too many.
func (c *Open) Answered() {
	if c == nil {
		return
	}
	c.answered.Store(int64(c.limiter.clock.now()))
	if c.IsStranger() {
		c.heard.Store(false)
	}
}

// isSilent reports whether a stranger has sent nothing that awaits an answer. Bytes that a busy node has not read yet count as sent.
func (c *Open) isSilent() bool {
	if !c.heard.Load() && !c.ReadWouldBlock() {
		c.heard.Store(true)
	}
	return !c.heard.Load()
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

// ErrFull is returned when a connection gets no place among the clients.
var ErrFull = errors.New("no client connection is free")

// NewLimiter returns a Limiter for so many clients. The limit of strangers follows from files, which is at least clients.
func NewLimiter(clients, files int) *Limiter {
	return &Limiter{
		clientLimit: clients, strangerLimit: min(max(files/4, 2), maxStrangers), left: make(chan struct{}, 1),
		all: make(map[*Open]struct{}), owners: make(map[admission.Client]*owner), unauthenticated: list.New(),
		clock: stallClock{origin: time.Now()},
	}
}

// Clients returns the limit of clients.
func (l *Limiter) Clients() int { return l.clientLimit }

// Metrics returns the metrics of connections.
func (l *Limiter) Metrics() []metric.Sample {
	return []metric.Sample{
		metric.Gauge("ringkv_http_connections", l.open.Load(), "Open client connections."),
		metric.Gauge("ringkv_http_connections_limit", l.clientLimit, "Client connections that may be open."),
		metric.Counter("ringkv_http_evicted_connections_total", l.evicted.Load(),
			"Connections without an accepted request that were closed because there were too many of them."),
		metric.Counter("ringkv_http_displaced_connections_total", l.displaced.Load(),
			"Watches and idle client connections, of HTTP and of the Redis port, that were closed at the limit to make room for new ones."),
		metric.Counter("ringkv_http_refused_connections_total", l.refused.Load(),
			"Requests on new connections, of HTTP and of the Redis port, that were refused because no connection was free for their client."),
	}
}

// add adds a new connection as a stranger. There must be room.
func (l *Limiter) add(accepted net.Conn) *Open {
	c := &Open{Conn: accepted, limiter: l}
	c.noteAccept()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all[c] = struct{}{}
	l.addStranger(c)
	return c
}

// addStranger adds c to the strangers. mu is held.
func (l *Limiter) addStranger(c *Open) {
	c.since = time.Now()
	c.stranger = l.unauthenticated.PushBack(c)
}

// removeStranger removes c from the strangers and from those that wait. mu is held.
func (l *Limiter) removeStranger(c *Open) {
	if c.stranger != nil {
		l.unauthenticated.Remove(c.stranger)
		c.stranger = nil
	}
	if i := slices.Index(l.waiting, c); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
	}
	routine.Signal(l.left)
}

// addClient gives c a place. mu is held.
func (l *Limiter) addClient(c *Open) {
	l.removeStranger(c)
	l.clients++
	l.own(c)
	c.isClient.Store(true)
}

// remove removes a connection that is closed, and gives its place to the next one that waits.
func (l *Limiter) remove(c *Open) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.closed {
		return
	}
	c.closed = true
	delete(l.all, c)
	if !c.isClient.Load() {
		l.removeStranger(c)
		return
	}
	l.clients--
	l.disown(c)
	l.serveWaiting()
}

// serveWaiting gives places to the waiting connections that may have one, in their order. One closed connection can let in two: it frees
// a place, and its client then needs fewer free ones. mu is held.
func (l *Limiter) serveWaiting() {
	for {
		i := slices.IndexFunc(l.waiting, l.hasPlaceFor)
		if i < 0 {
			return
		}
		next := l.waiting[i]
		l.addClient(next)
		close(next.place)
	}
}

// oldestStranger returns a stranger to close if there are too many: full reports that. It returns nil while all may still stay. It spares
// those on which a renewal runs, up to a quarter of the limit: with more, renewals could keep all new connections out.
func (l *Limiter) oldestStranger() (c *Open, full bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unauthenticated.Len()+len(l.waiting) < l.strangerLimit {
		return nil, false
	}
	now, spared := time.Now(), 0
	for e := l.unauthenticated.Front(); e != nil; e = e.Next() {
		c, _ := e.Value.(*Open)
		switch age := now.Sub(c.since); {
		case age < silentGrace:
			return nil, true
		case c.request.IsRenewal && spared < l.strangerLimit/4 && !c.isSilent():
			spared++
		case age >= heardGrace || c.isSilent():
			return c, true
		}
	}
	return nil, true
}

// Admit gives c a place among the clients, unless it has one. Errors: ErrFull, ErrTooManyWatches, and that of ctx.
func (l *Limiter) Admit(ctx context.Context, c *Open, r Request, closeIdle CloseIdle) error {
	if !c.IsStranger() {
		return nil
	}
	err := l.admit(ctx, c, r, closeIdle)
	if errors.Is(err, ErrFull) {
		l.refused.Add(1)
	}
	return err
}

func (l *Limiter) admit(ctx context.Context, c *Open, r Request, closeIdle CloseIdle) error {
	l.mu.Lock()
	c.request = r
	c.replaces = false
	if r.IsWatch { // one that BeginWatch would refuse must displace no connection
		if _, err := l.roomForWatch(r.Client); err != nil {
			l.mu.Unlock()
			return err
		}
	}
	if l.hasPlaceFor(c) && !c.closed {
		l.addClient(c)
	}
	if c.isClient.Load() || r.IsRenewal {
		l.mu.Unlock()
		return nil
	}
	if len(l.waiting) >= l.strangerLimit/2 || c.closed { // others must still be able to ask for the node's health
		l.mu.Unlock()
		return ErrFull
	}
	l.removeStranger(c)
	l.waiting = append(l.waiting, c)
	c.place = make(chan struct{})
	l.mu.Unlock()
	return l.await(ctx, c, closeIdle)
}

// idleCheckInterval is how often a request that waits for a place checks for idle clients.
const idleCheckInterval = 250 * time.Millisecond

func (l *Limiter) await(ctx context.Context, c *Open, closeIdle CloseIdle) error {
	ctx, cancel := context.WithTimeoutCause(ctx, placeTimeout, ErrFull)
	defer cancel()
	ticks := time.Tick(idleCheckInterval)
	for {
		if l.makeRoom(c, closeIdle) {
			l.displaced.Add(1)
		} else if c.request.IsWatch && l.giveUp(c) { // watches retry, so they would take all places among those that wait
			return ErrFull
		}
		select {
		case <-c.place:
			return nil
		case <-ticks:
		case <-ctx.Done():
			if l.giveUp(c) {
				return context.Cause(ctx)
			}
			return nil
		}
	}
}

// giveUp makes a connection that waits a stranger again. It returns false if the connection has got its place.
func (l *Limiter) giveUp(c *Open) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.isClient.Load() {
		return false
	}
	if !c.closed {
		l.removeStranger(c)
		l.addStranger(c)
	}
	return true
}

// Track is for http.Server.ConnState. net/http reports StateNew before it starts the connection's goroutine, and StateClosed at the
// goroutine's end.
func (l *Limiter) Track(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		l.Begin()
	case http.StateClosed, http.StateHijacked:
		l.End()
	}
}

// Begin counts a connection until End, which must be called at the end of its last goroutine.
func (l *Limiter) Begin() {
	l.running.Add(1)
	l.open.Add(1)
}

// End undoes Begin.
func (l *Limiter) End() {
	l.open.Add(-1)
	l.running.Done()
}

// CloseAll closes the sockets of all connections, which ends every read and write.
func (l *Limiter) CloseAll() {
	l.mu.Lock()
	all := slices.Collect(maps.Keys(l.all))
	l.mu.Unlock()
	for _, c := range all {
		_ = c.Close()
	}
}

// Wait waits until all connections have ended. No new ones may be accepted any more.
func (l *Limiter) Wait() {
	l.running.Wait()
	l.clock.stop()
}
