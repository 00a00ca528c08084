package http1

import (
	"net"
	"sync"
	"time"
)

// A request may be on its way while a stopping server closes an idle connection. Its client would see only the end of the stream, and
// could not know whether the request was handled. So the server first sends a response which says that it was not. A client without a
// request drops the connection, as with any unsolicited response.

// farewellTimeout limits the write. It matters only if the client has not read its last response.
const farewellTimeout = 100 * time.Millisecond

// SetFarewell sets the bytes that a stopping server sends before it closes an idle connection: a whole response with status 408
// (RFC 9110, 15.5.9). No handler gets a request of that connection afterwards. Call it before Shutdown.
func (s *Server) SetFarewell(response []byte) { s.farewell.Store(&response) }

func (s *Server) sendFarewell(conn net.Conn) {
	if response := s.farewell.Load(); response != nil && *response != nil && conn.SetWriteDeadline(time.Now().Add(farewellTimeout)) == nil {
		_, _ = conn.Write(*response) // the connection is closed in any case
	}
}

// dismiss ends a connection that waits for a request. Its goroutine sends the farewell.
func (c *conn) dismiss() {
	if c.endWaiting(c.state.Load()) {
		_ = c.sock.SetReadDeadline(time.Now())
	}
}

// dismissed reports whether the server is stopping, and has ended the connection while it waited for a request.
func (c *conn) dismissed() bool { return c.server.stopping.Load() && c.state.Load()&phaseMask == ended }

// dismissIdleOfNetHTTP closes the idle connections that net/http serves, in parallel. Its Shutdown would close one after the other, and
// wait for each farewell whatever its context says.
func (s *Server) dismissIdleOfNetHTTP() {
	var closing sync.WaitGroup
	defer closing.Wait()
	s.idle.mu.Lock()
	defer s.idle.mu.Unlock()
	for conn := range s.idle.netHTTP {
		if r := asBuffered(conn); r != nil {
			r.dismissed = true
			closing.Go(func() { _ = r.Close() })
		}
	}
}

// Close implements net.Conn. net/http calls it during Shutdown for idle connections, and for those whose request it drops.
func (r *bufferedConn) Close() error {
	r.closing.Do(func() {
		if s := r.listener.server; s.stopping.Load() && s.idle.dismiss(r) {
			s.sendFarewell(r.socket)
		}
	})
	return r.socket.Close()
}

// dismiss keeps all further requests of a connection from the handler. It returns false if the handler has one already.
func (i *idleConns) dismiss(r *bufferedConn) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	_, idle := i.netHTTP[r.outer]
	_, unheard := i.unheard[r.outer]
	r.dismissed = r.dismissed || idle || unheard
	return r.dismissed
}
