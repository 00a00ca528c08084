package http1

import (
	"context"
	"log"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Server serves simple requests itself and passes all others to an http.Server.
type Server struct {
	// CloseGrace is how long a simple request runs at least before it is canceled because its client has closed the connection. Set it
	// before Serve.
	CloseGrace time.Duration

	http      *http.Server
	simple    func(method, target string) bool
	connState func(net.Conn, http.ConnState)
	farewell  atomic.Pointer[[]byte] // see SetFarewell
	buffers   sync.Pool              // of *[]byte, each of responseBufferSize; a connection uses one only during a response

	draining atomic.Bool // each response closes its connection
	stopping atomic.Bool // changed only while mu is held
	slowScan atomic.Bool // no connection was busy at the last scan, so the next one is after idleScanInterval

	mu        sync.Mutex // guards the fields below
	conns     map[*conn]struct{}
	listeners []*listener
	timer     *time.Timer // for the next scan; nil before the first connection
	scanning  bool        // timer is set

	idle idleConns
}

// New returns a Server that uses the handler, BaseContext, time limits, log and ConnState of server. ConnContext is
// only used for connections that net/http serves. Do not serve with server directly.
//
// simple reports from the method, path and query of a request whether it is simple. Its handler must only read the
// request and write a response. It must not stream, hijack, or send trailers, informational responses or transfer
// codings.
func New(server *http.Server, simple func(method, target string) bool) *Server {
	s := &Server{http: server, simple: simple, connState: server.ConnState, conns: make(map[*conn]struct{})}
	s.idle.netHTTP, s.idle.unheard = make(map[net.Conn]time.Time), make(map[net.Conn]struct{})
	if s.connState == nil {
		s.connState = func(net.Conn, http.ConnState) {}
	}
	server.ConnState = s.reportState
	server.ConnContext = withConn(server.ConnContext)
	server.Handler = s.beforeNetHTTP(server.Handler)
	server.RegisterOnShutdown(s.closeIdle)
	return s
}

// Serves reports whether w belongs to a simple request, which was read completely before its handler was called.
func Serves(w http.ResponseWriter) bool {
	_, own := w.(*responseWriter)
	return own
}

// beforeNetHTTP sees the requests that net/http has read before next does. It takes connections back, and makes net/http close them after
// their responses while the server drains.
func (s *Server) beforeNetHTTP(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !Serves(w) {
			if !s.idle.heard(r) {
				panic(http.ErrAbortHandler)
			}
			if s.takeBack(w, r) {
				return
			}
			if s.draining.Load() {
				w.Header().Set("Connection", "close")
			}
		}
		next.ServeHTTP(w, r)
	})
}

// reportState calls the original ConnState for a connection that net/http serves. A connection that was handed over
// is not new, and one that is taken back has not ended.
func (s *Server) reportState(conn net.Conn, state http.ConnState) {
	s.idle.record(conn, state)
	if state == http.StateNew && wasHandedOver(conn) {
		return
	}
	if old := asBuffered(conn); old != nil && old.takenBack {
		return
	}
	s.connState(conn, state)
}

// Serve serves connections from l, like http.Server.Serve.
func (s *Server) Serve(l net.Listener) error { return s.http.Serve(s.listen(l)) }

// Shutdown drains the server and then works like http.Server.Shutdown. It closes connections without a request; the
// others end after their responses. It does not wait for connections that this package serves: ConnState reports
// their end.
func (s *Server) Shutdown(ctx context.Context) error {
	s.drain(ctx)
	s.mu.Lock()
	s.stopping.Store(true)
	s.mu.Unlock()
	s.dismissIdleOfNetHTTP()
	return s.http.Shutdown(ctx)
}

// closeIdle closes the connections without a request. net/http calls it during Shutdown after it has closed the
// listeners. Closing thousands of connections takes time, and new clients must be refused meanwhile instead of being
// accepted and closed.
func (s *Server) closeIdle() {
	for _, c := range s.all() {
		c.dismiss()
	}
}

// Close closes the listeners and all connections immediately.
func (s *Server) Close() error {
	s.mu.Lock()
	s.stopping.Store(true)
	s.mu.Unlock()
	for _, c := range s.all() {
		c.closeNow()
	}
	return s.http.Close()
}

// all returns the connections.
func (s *Server) all() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))
}

// buffer returns a buffer for a response, which must be put back into buffers.
func (s *Server) buffer() *[]byte {
	if buffer, ok := s.buffers.Get().(*[]byte); ok {
		return buffer
	}
	buffer := make([]byte, responseBufferSize)
	return &buffer
}

func (s *Server) logf(format string, args ...any) {
	if s.http.ErrorLog != nil {
		s.http.ErrorLog.Printf(format, args...)
	} else {
		log.Printf(format, args...)
	}
}
