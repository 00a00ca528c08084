package conns

import (
	"errors"
	"net"

	"github.com/ringkv/ringkv/internal/admission"
)

// owner is a client with its connections. A connection belongs to the client of its first accepted request. Limiter.mu guards the fields.
type owner struct {
	id      admission.Client
	conns   int
	watches map[*Open]func() // its connections with a watch, each with the function that ends the watch
}

// Request is the first accepted request of a connection.
type Request struct {
	Client  admission.Client
	IsWatch bool
}

// ErrTooManyWatches is returned when watches have all the connections that they may have.
var ErrTooManyWatches = errors.New("watches have all the connections that they may have")

// Watches returns how many connections may have a watch. A quarter stays for other requests.
func (l *Limiter) Watches() int { return max(l.clientLimit*3/4, 1) }

// ShareWith limits the requests that wait at gate. Together with the watches they leave an eighth of the connections to other requests.
func (l *Limiter) ShareWith(gate *admission.Gate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.gate = gate
	l.addWatches(0)
}

// addWatches counts a change of the watches. mu is held.
func (l *Limiter) addWatches(n int) {
	l.watches += n
	if l.gate != nil {
		l.gate.SetMaxWaiting(max(l.clientLimit*7/8-l.watches, 1))
	}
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
		l.addWatches(-1)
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
		l.addWatches(-1)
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
	l.addWatches(1)
	return nil
}

// EndWatch undoes BeginWatch for a watch that has not begun. Its connection stays open.
func (l *Limiter) EndWatch(c *Open) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c != nil && c.owner != nil && c.owner.watches[c] != nil {
		delete(c.owner.watches, c)
		l.addWatches(-1)
	}
}

// makeRoom has a connection closed for c, and reports whether it has found one. The client with the most connections loses an idle one,
// or else a watch. It loses no watch to another of its own, because that would return and end the next one. If that client has neither, any
// idle connection is closed.
func (l *Limiter) makeRoom(c *Open, closeIdle CloseIdle) bool {
	l.mu.Lock()
	most := l.most(func(o *owner) int { return o.conns })
	l.mu.Unlock()
	if most == nil {
		return false
	}
	ofMost := func(conn net.Conn) bool { return IsClient(conn) && OfConn(conn).owner == most } // owner is set before isClient, and stays
	if closeIdle(ofMost) {
		return true
	}
	l.mu.Lock()
	ended := (most.id != c.request.Client || !c.request.IsWatch) && l.endWatch(most)
	l.mu.Unlock()
	return ended || closeIdle(IsClient)
}

// CloseIdle closes an idle connection for which match holds, and reports whether there was one.
type CloseIdle func(match func(net.Conn) bool) bool
