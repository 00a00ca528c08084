package conns

import (
	"errors"
	"net"

	"github.com/ringkv/ringkv/internal/load/admission"
)

// owner is a client with its connections. A connection belongs to the client of its first accepted request. Limiter.mu guards the fields.
type owner struct {
	id      admission.Client
	conns   int
	watches map[*Open]func() // its connections with a watch, each with the function that ends the watch
}

// has reports whether conn belongs to o. It needs no lock, because Open.owner is set before isClient, and stays.
func (o *owner) has(conn net.Conn) bool { return IsClient(conn) && OfConn(conn).owner == o }

// Request is the first accepted request of a connection.
type Request struct {
	Client  admission.Client
	IsWatch bool
	// IsRenewal says that a delay could cost the client a lock or an ephemeral key. Such a request never waits for a place. If there is
	// none, it runs on a connection that stays a stranger.
	IsRenewal bool
}

// ErrTooManyWatches is returned when watches have all the connections that they may have.
var ErrTooManyWatches = errors.New("watches have all the connections that they may have")

// Watches returns how many connections may have a watch. A quarter stays for other requests.
func (l *Limiter) Watches() int { return max(l.clientLimit*3/4, 1) }

// hasPlaceFor reports whether c may become a client now. A client gets a further connection only while the free ones exceed an eighth of
// its own. So of 4,096 places a lone client gets 3,641, a second one 405 of the rest, and a third 45. mu is held.
func (l *Limiter) hasPlaceFor(c *Open) bool {
	has := 0
	if o := l.owners[c.request.Client]; o != nil && !c.replaces {
		has = o.conns
	}
	return l.clientLimit-l.clients > has/8
}

// own counts c for its client. mu is held.
func (l *Limiter) own(c *Open) {
	o := l.owners[c.request.Client]
	if o == nil {
		o = &owner{id: c.request.Client}
		l.owners[c.request.Client] = o
	}
	o.conns++
	c.owner = o
}

// disown undoes own and BeginWatch. mu is held.
func (l *Limiter) disown(c *Open) {
	o := c.owner
	if o.watches[c] != nil {
		delete(o.watches, c)
		l.watches--
	}
	o.conns--
	if o.conns == 0 {
		delete(l.owners, o.id)
	}
}

// most returns the owner with the highest count, nil if there is none. mu is held.
func (l *Limiter) most(count func(*owner) int) (most *owner) {
	for _, o := range l.owners {
		if most == nil || count(o) > count(most) {
			most = o
		}
	}
	return most
}

// endWatch ends one watch of o, and reports whether it had one. mu is held.
func (l *Limiter) endWatch(o *owner) bool {
	for c, end := range o.watches {
		delete(o.watches, c)
		l.watches--
		end()
		return true
	}
	return false
}

// roomForWatch returns the owner that loses a watch for a new one of a client, nil if none has to. mu is held. Error: ErrTooManyWatches.
func (l *Limiter) roomForWatch(client admission.Client) (loser *owner, _ error) {
	if l.watches < l.Watches() {
		return nil, nil //nolint:nilnil // there is room
	}
	has := 0
	if o := l.owners[client]; o != nil {
		has = len(o.watches)
	}
	most := l.most(func(o *owner) int { return len(o.watches) })
	if len(most.watches) <= has+1 {
		return nil, ErrTooManyWatches
	}
	return most, nil
}

// BeginWatch notes that c has a watch until it is closed, or until EndWatch. end must have c closed soon, and must not block. If watches
// have all their connections, the client with the most loses one to a client with fewer. c may be nil. Error: ErrTooManyWatches.
func (l *Limiter) BeginWatch(c *Open, end func()) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c == nil || c.owner == nil || c.closed {
		return nil
	}
	o := c.owner
	loser, err := l.roomForWatch(o.id)
	if err != nil {
		return err
	}
	if loser != nil {
		l.endWatch(loser)
	}
	if o.watches == nil {
		o.watches = make(map[*Open]func())
	}
	o.watches[c] = end
	l.watches++
	return nil
}

// EndWatch undoes BeginWatch for a watch that has not begun. Its connection stays open.
func (l *Limiter) EndWatch(c *Open) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c != nil && c.owner != nil && c.owner.watches[c] != nil {
		delete(c.owner.watches, c)
		l.watches--
	}
}

// makeRoom has a connection closed for c, and reports whether it has found one. It takes the first of these that exists:
//
//  1. An idle connection of the client with the most connections.
//  2. A watch of that client, but not for another watch of its own: the ended one would return, and end the next.
//  3. An idle connection of c's own client.
//  4. Any idle connection, unless c's client has half of all places. Its waiting requests would keep closing the pools of all others.
//
// In the first three cases, c replaces the closed connection. In the last, the place is free for all.
func (l *Limiter) makeRoom(c *Open, closeIdle CloseIdle) bool {
	l.mu.Lock()
	most := l.most(func(o *owner) int { return o.conns })
	own := l.owners[c.request.Client]
	hasHalf := own != nil && own == most && own.conns >= l.clientLimit/2
	l.mu.Unlock()
	switch {
	case most == nil:
		return false
	case closeIdle(most.has):
	case (own != most || !c.request.IsWatch) && l.takeWatch(most):
	case own != nil && own != most && closeIdle(own.has):
	default:
		return !hasHalf && closeIdle(IsClient)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	c.replaces = true
	l.serveWaiting()
	return true
}

// takeWatch is endWatch for a caller that does not hold mu.
func (l *Limiter) takeWatch(o *owner) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.endWatch(o)
}

// Largest returns the client with the most connections, and their number.
func (l *Limiter) Largest() (_ admission.Client, conns int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	most := l.most(func(o *owner) int { return o.conns })
	if most == nil {
		return admission.Client{}, 0
	}
	return most.id, most.conns
}

// CloseIdle closes an idle connection for which match holds, and reports whether there was one.
type CloseIdle func(match func(net.Conn) bool) bool
