package http1

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"slices"
)

// A connection returns from net/http with the takeBackAfter-th simple request in a row. Otherwise it could be handed over and taken back
// for every request. If the very next request is handed over again, the number doubles, up to maxTakeBackAfter: after net/http has parsed
// a request, not all that makes it unusual can be seen.
const (
	takeBackAfter    = 8
	maxTakeBackAfter = 1024
)

// nextTakeBackAfter returns the number of simple requests with which a connection that is handed over now returns.
func (c *conn) nextTakeBackAfter() int {
	if requests := c.state.Load() / oneRequest; requests == 2 && c.takenBackAfter > 0 {
		return min(2*c.takenBackAfter, maxTakeBackAfter)
	}
	return takeBackAfter
}

// asBuffered returns conn if this package has passed it to net/http with a request, and nil otherwise.
func asBuffered(conn net.Conn) *bufferedConn {
	switch conn := conn.(type) {
	case *bufferedConn:
		return conn
	case *secureBufferedConn:
		return conn.bufferedConn
	}
	return nil
}

// takeBack is called with each request that net/http has read. If it returns true, this package answers the request and serves the
// connection again.
func (s *Server) takeBack(w http.ResponseWriter, r *http.Request) bool {
	conn, _ := r.Context().Value(connKey{}).(net.Conn)
	old := asBuffered(conn)
	if old == nil || old.opaque {
		return false
	}
	if !s.isSimple(r) {
		old.simpleRequests = 0
		return false
	}
	if old.simpleRequests++; old.simpleRequests < old.takeBackAfter || s.draining.Load() || !readBody(r) {
		return false
	}
	c := s.newConn(old.listener, old.socket)
	c.takenBackAfter = old.takeBackAfter
	c.state.Store(oneRequest + serving)
	if !s.add(c) {
		return false
	}
	old.takenBack = true
	_, rest, err := http.NewResponseController(w).Hijack()
	if err != nil {
		c.close(func() {}) // net/http has given the connection up all the same
		return true
	}
	early, _ := rest.Peek(rest.Reader.Buffered())
	go c.resume(r, append(bytes.Clone(early), old.read...))
	return true
}

// isSimple reports whether a request that net/http has read could be simple.
func (s *Server) isSimple(r *http.Request) bool {
	if r.Proto != "HTTP/1.1" || r.Close || r.ContentLength < 0 || r.ContentLength > bufferSize {
		return false
	}
	for name := range r.Header {
		if needsNetHTTP(name) {
			return false
		}
	}
	return simpleMethod([]byte(r.Method)) != "" && s.simple(r.Method, r.RequestURI) && !slices.ContainsFunc(r.Header["Accept"], acceptsStream)
}

// readBody reads the body of r and replaces it by one with the same bytes and the same error. It reports whether the body is complete.
func readBody(r *http.Request) bool {
	if r.ContentLength == 0 {
		return true
	}
	content, err := io.ReadAll(r.Body)
	if err != nil {
		r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(content), failingReader{err}))
		return false
	}
	r.Body = &body{rest: content}
	return true
}

type failingReader struct{ err error }

func (f failingReader) Read([]byte) (int, error) { return 0, f.err }

// resume answers the request with which a connection was taken back, and then serves it. early is what the client has sent after that.
// It fits into buf: it is the rest of the buffer of net/http, which has 4 KiB, or of the bytes that were handed over.
func (c *conn) resume(r *http.Request, early []byte) {
	defer c.close(c.open())
	c.template.TLS, c.template.RemoteAddr = r.TLS, r.RemoteAddr
	if c.respond(r.WithContext(c.template.Context())) {
		c.early = append(early, c.early...)
		c.serveRequests(minRequestBytes)
	}
}
