package http1

import (
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// A request may be on its way while a stopping server closes an idle connection. Its client would see only the end of the stream, and
// could not know whether the request was handled. So the server first sends a response which says that it was not. A client without a
// request drops the connection, as with any unsolicited response. Clients that fare better without it get none: see skipsFarewell.

// farewellTimeout limits the write. It matters only if the client has not read its last response.
const farewellTimeout = 100 * time.Millisecond

// SetFarewell sets the bytes that a stopping server sends before it closes an idle connection: a whole response with status 408
// (RFC 9110, 15.5.9). No handler gets a request of that connection afterwards. Call it before Shutdown.
func (s *Server) SetFarewell(response []byte) { s.farewell.Store(&response) }

// skipsFarewell reports whether the sender of a request is a library that repeats a read by itself if its kept connection ends, but
// returns a farewell to its program. With the farewell, a planned restart would fail more of its reads than a crash.
// TestStandardClientsInARestart in internal/test/systemtest runs these libraries, and those that lose nothing by the farewell.
func skipsFarewell(header http.Header) bool {
	agent := header.Get("User-Agent")
	if agent == "" {
		return header.Get("Accept") == "*/*" // PHP's curl; ringkv's own clients have no User-Agent either, but never send this
	}
	for product := range strings.FieldsSeq(agent) { // Java puts the property http.agent before its own name
		switch name, _, _ := strings.Cut(product, "/"); name {
		case "Ruby", "Java", "Java-http-client", "python-urllib3":
			return true
		}
	}
	return false
}

// sendFarewell sends the farewell, unless the client has shown with its last request that it skips it.
func (s *Server) sendFarewell(conn net.Conn, skip bool) {
	if skip {
		return
	}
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
			s.sendFarewell(r.socket, r.noFarewell)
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
