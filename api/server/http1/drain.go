package http1

import (
	"context"
	"net"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

// A client whose connection is closed while it sends a request cannot know whether the request was handled. So before it stops, a
// server refuses new connections, and each response has the field Connection: close.
const (
	drainFor  = 250 * time.Millisecond // how long connections without a request may send one more
	drainPoll = 5 * time.Millisecond
	// Once http.Server.Shutdown is called, net/http drops a request that it has read and not yet given to the handler.
	drainUnheard = time.Second
	// Closing a listener resets the connections in its queue, so they are accepted first.
	drainHandshakes = 12 * time.Millisecond // how long running TCP handshakes get to reach the queue
	drainQueue      = time.Second
)

// drain returns when all connections have ended, after drainFor, or when ctx ends.
func (s *Server) drain(ctx context.Context) {
	s.mu.Lock()
	listeners := s.listeners
	s.listeners = nil
	s.mu.Unlock()
	for _, l := range listeners {
		l.stopAccepting(ctx)
	}
	s.draining.Store(true) // after the listeners: otherwise clients would open new connections, which might be in the queue
	waitWhile(ctx, drainFor, s.connected)
	waitWhile(ctx, drainUnheard, s.hasUnheard)
}

// waitWhile returns when busy returns false, after limit, or when ctx ends. It counts ticks, so that a time in which the process gets no
// CPU does not use up the limit.
func waitWhile(ctx context.Context, limit time.Duration, busy func() bool) {
	ticker := time.NewTicker(drainPoll)
	defer ticker.Stop()
	for ; limit > 0 && busy(); limit -= drainPoll {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// connected reports whether there are open connections, except those on which a handler that net/http has called is busy.
func (s *Server) connected() bool {
	s.mu.Lock()
	own := len(s.conns)
	s.mu.Unlock()
	s.idle.mu.Lock()
	defer s.idle.mu.Unlock()
	return own+len(s.idle.netHTTP)+len(s.idle.unheard) > 0
}

func (s *Server) hasUnheard() bool {
	s.idle.mu.Lock()
	defer s.idle.mu.Unlock()
	return len(s.idle.unheard) > 0
}

// AcceptQueue is a listener whose queue can be emptied before it is closed. A plain net.Listener is none.
type AcceptQueue interface {
	// RefuseNew keeps further connections out of the queue, if the system can. It returns false if there is no queue.
	RefuseNew() bool
	// HasQueued reports whether connections wait to be accepted.
	HasQueued() bool
}

// stopAccepting accepts the connections in the queue and closes the original listener. net/http still accepts
// connections that are handed over.
func (l *listener) stopAccepting(ctx context.Context) {
	if queue, ok := l.Listener.(AcceptQueue); ok && queue.RefuseNew() {
		routine.Sleep(ctx, drainHandshakes)
		waitWhile(ctx, drainQueue, queue.HasQueued)
	} else if _, ok := l.Listener.(*net.TCPListener); ok {
		routine.Sleep(ctx, drainHandshakes) // acceptAll empties the queue meanwhile
	}
	l.stopped.Store(true)
	_ = l.closeOnce()  // Close returns its error
	l.accepting.Wait() // until the server knows the last connection
}
