package http1

import (
	"context"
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
	// Closing a listener resets the connections in its queue, so they are accepted first. There are several attempts of acceptRest
	// each, because on a busy machine one may end before it has accepted anything.
	acceptRest  = 2 * time.Millisecond
	acceptTries = 3
)

// drain returns when all connections have ended, after drainFor, or when ctx ends.
func (s *Server) drain(ctx context.Context) {
	s.mu.Lock()
	listeners := s.listeners
	s.listeners = nil
	s.mu.Unlock()
	for _, l := range listeners {
		l.stopAccepting()
	}
	s.draining.Store(true) // after the listeners: otherwise clients would open new connections, which might be in the queue
	waitWhile(ctx, drainFor, s.connected)
	waitWhile(ctx, drainUnheard, s.hasUnheard)
}

// waitWhile returns when busy returns false, after limit, or when ctx ends.
func waitWhile(ctx context.Context, limit time.Duration, busy func() bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for busy() {
		if !routine.Sleep(ctx, drainPoll) {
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

// stopAccepting accepts the connections in the queue and closes the original listener. net/http still accepts
// connections that are handed over.
func (l *listener) stopAccepting() {
	l.stopped.Store(true)
	if queue, ok := l.Listener.(interface{ SetDeadline(time.Time) error }); ok {
		for range acceptTries {
			if queue.SetDeadline(time.Now().Add(acceptRest)) != nil {
				break
			}
			time.Sleep(2 * acceptRest)
		}
	}
	_ = l.closeOnce() // Close returns its error
}
