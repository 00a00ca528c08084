package http1

import (
	"context"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// minIdle is how long a connection must be idle before it may be closed to make room for another one. Clients that
// send requests regularly would otherwise often lose their connection just as they send the next request, and could
// not know its outcome.
const minIdle = time.Second

// idleConns tracks the idle connections.
type idleConns struct {
	mu      sync.Mutex             // guards the fields below
	netHTTP map[net.Conn]time.Time // connections that net/http serves, with the time since when they are idle
	unheard map[net.Conn]struct{}  // connections on which net/http has a request that its handler has not got yet
	found   []idleConn             // result of the last call of allIdle
}

// idleConn is a connection that was idle when allIdle found it. Either conn or netHTTP is set.
type idleConn struct {
	since   time.Time
	conn    *conn // with its state
	state   uint64
	netHTTP net.Conn
}

func (c idleConn) socket() net.Conn {
	if c.conn != nil {
		return c.conn.sock
	}
	return c.netHTTP
}

// record tracks the state of a connection that net/http serves.
func (i *idleConns) record(conn net.Conn, state http.ConnState) {
	i.mu.Lock()
	defer i.mu.Unlock()
	switch state {
	case http.StateNew: // was added before, if it is handed over
	case http.StateActive:
		i.unheard[conn] = struct{}{}
	default:
		delete(i.unheard, conn)
	}
	if state != http.StateIdle {
		delete(i.netHTTP, conn)
		return
	}
	i.netHTTP[conn] = time.Now()
}

// handOver notes that net/http gets a connection with a request.
func (i *idleConns) handOver(conn net.Conn) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.unheard[conn] = struct{}{}
}

type connKey struct{}

// withConn lets heard find the connection of a request.
func withConn(connContext func(context.Context, net.Conn) context.Context) func(context.Context, net.Conn) context.Context {
	return func(ctx context.Context, conn net.Conn) context.Context {
		accepted := conn
		if r := asBuffered(conn); r != nil {
			accepted = r.socket
		}
		if connContext != nil {
			ctx = connContext(ctx, accepted)
		}
		return context.WithValue(ctx, connKey{}, conn)
	}
}

// heard notes that the handler gets a request that net/http has read. It returns false if the connection was dismissed.
func (i *idleConns) heard(r *http.Request) bool {
	conn, _ := r.Context().Value(connKey{}).(net.Conn)
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(i.unheard, conn)
	delete(i.netHTTP, conn) // net/http does not report a request that was in its buffer already
	buffered := asBuffered(conn)
	if buffered != nil && !buffered.dismissed {
		buffered.noFarewell = skipsFarewell(r.Header)
	}
	return buffered == nil || !buffered.dismissed
}

// CloseLongestIdle closes the connection that has been idle for the longest time, of those that match reports, to make
// room for another one. It returns false if none has been idle for a second. A connection that receives a request at
// this moment is either kept, or closed before the request is read.
func (s *Server) CloseLongestIdle(match func(net.Conn) bool) bool {
	s.idle.mu.Lock()
	defer s.idle.mu.Unlock()
	for fresh := false; ; {
		if len(s.idle.found) == 0 {
			if fresh {
				return false
			}
			s.idle.found, fresh = s.allIdle(time.Now().Add(-minIdle), match), true
			continue
		}
		last := len(s.idle.found) - 1
		longest := s.idle.found[last]
		s.idle.found = s.idle.found[:last]
		if match(longest.socket()) && s.close(longest) { // the list may be of another match
			return true
		}
	}
}

// allIdle returns the matching connections that have been idle since then or longer. The longest idle ones are at the end. The
// caller must hold s.idle.mu.
func (s *Server) allIdle(then time.Time, match func(net.Conn) bool) []idleConn {
	var all []idleConn
	s.mu.Lock()
	for c := range s.conns {
		if state := c.state.Load(); state >= oneRequest && state&phaseMask == waiting && state == c.seen && !c.since.After(then) && match(c.sock) {
			all = append(all, idleConn{since: c.since, conn: c, state: state})
		}
	}
	s.mu.Unlock()
	for conn, since := range s.idle.netHTTP {
		if !since.After(then) && match(conn) {
			all = append(all, idleConn{since: since, netHTTP: conn})
		}
	}
	slices.SortFunc(all, func(a, b idleConn) int { return b.since.Compare(a.since) })
	return all
}

// close closes a connection unless it had a request since. The caller must hold s.idle.mu.
func (s *Server) close(i idleConn) bool {
	if i.conn != nil {
		return i.conn.closeIdle(i.state)
	}
	if s.idle.netHTTP[i.netHTTP] != i.since {
		return false
	}
	delete(s.idle.netHTTP, i.netHTTP)
	// net/http is waiting for the next request, and closes the connection when the read fails. If a request has just started, it
	// sets a new deadline.
	return i.netHTTP.SetReadDeadline(time.Now()) == nil
}
