package transport

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/ring"
)

// call is a request in flight. Whoever removes it from session.calls finishes it, without holding a mutex.
type call struct {
	id    uint64
	frame uint64        // number of the outbox frame that holds the request
	ended chan struct{} // of a blocking call: receives one token after resp and err are set
	resp  wire.Response
	err   error

	// The callback of an asynchronous call, and the time at which a call expires, zero for never.
	done     func(resp []byte, err error)
	deadline time.Time
}

// session holds the send queue and the calls in flight of one dialed connection. It may exist before the connection does; see
// peer.
type session struct {
	to       ring.NodeID
	out      *outbox
	maxCalls int
	pool     *sync.Pool // of *call

	mu       sync.Mutex // locked before out.mu. It guards:
	calls    map[uint64]*call
	lastID   uint64 // of a call
	closeErr error  // why the session ended, nil while it is open
}

func newSession(to ring.NodeID, c *Config, n *counters, pool *sync.Pool) *session {
	return &session{
		to:       to,
		out:      newOutbox(c, n),
		maxCalls: c.MaxCalls,
		pool:     pool,
		calls:    make(map[uint64]*call),
	}
}

// start queues a request. Its result is passed to done. If done is nil, the caller waits for the returned call instead, and watches the
// deadline itself. If start returns an error, nothing was sent and done is not called.
func (s *session) start(method uint8, deadline time.Time, body []byte, urgent bool, done func([]byte, error)) (*call, error) {
	timeout := time.Duration(0)
	if !deadline.IsZero() {
		timeout = max(time.Until(deadline), 1)
	}
	c := s.pool.Get().(*call)
	c.done, c.deadline = done, deadline
	if err := s.queue(c, method, timeout, body, urgent); err != nil {
		s.release(c)
		return nil, err
	}
	return c, nil
}

// queue adds the request of a call to the outbox. If it returns nil, the call may already have ended.
func (s *session) queue(c *call, method uint8, timeout time.Duration, body []byte, urgent bool) error {
	s.mu.Lock() // held until c is in s.calls, where its response looks for it
	defer s.mu.Unlock()
	if s.closeErr != nil {
		return fmt.Errorf("%w: %w", ErrUnreachable, s.closeErr)
	}
	if !urgent && len(s.calls) >= s.maxCalls { // urgent calls are few: readindex has at most one in flight to a node
		return ErrOverloaded
	}
	s.lastID++
	req := wire.Request{ID: s.lastID, Method: method, Timeout: timeout, Body: body}
	frame, err := s.out.add(item{size: wire.RequestOverhead + len(body), urgent: urgent, lazy: urgent}, func(dst []byte) []byte {
		return wire.AppendRequest(dst, req)
	})
	if err != nil {
		return err
	}
	c.id, c.frame = req.ID, frame
	s.calls[c.id] = c
	return nil
}

// remove removes a call from the session. It returns nil if the call has already been removed.
func (s *session) remove(id uint64) *call {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.calls[id]
	delete(s.calls, id)
	return c
}

// handleResponse finishes the call of a response. It drops the response if the call has ended.
func (s *session) handleResponse(resp wire.Response) {
	if c := s.remove(resp.ID); c != nil {
		s.finish(c, resp, nil)
	}
}

// finish passes the result of a removed call to its caller.
func (s *session) finish(c *call, resp wire.Response, err error) {
	done := c.done
	if done == nil {
		c.resp, c.err = resp, err
		c.ended <- struct{}{}
		return
	}
	s.release(c)
	done(s.result(resp, err))
}

// result converts the end of a call into what its caller gets.
func (s *session) result(resp wire.Response, err error) ([]byte, error) {
	switch {
	case err != nil:
		return nil, callError(s.to, err)
	case resp.Status == statusOverloaded:
		return nil, ErrOverloaded
	case resp.Status != StatusOK:
		return nil, &StatusError{Status: resp.Status, Body: resp.Body}
	}
	return resp.Body, nil
}

// release returns a finished call to the pool.
func (s *session) release(c *call) {
	*c = call{ended: c.ended}
	s.pool.Put(c)
}

// expire ends asynchronous calls whose deadline has passed. Blocking calls are ended by their contexts.
func (s *session) expire(now time.Time) {
	var expired []*call
	s.mu.Lock()
	for id, c := range s.calls {
		if c.done != nil && !c.deadline.IsZero() && !now.Before(c.deadline) {
			delete(s.calls, id)
			expired = append(expired, c)
		}
	}
	s.mu.Unlock()
	for _, c := range expired {
		s.finish(c, wire.Response{}, context.DeadlineExceeded)
	}
}

// end closes the session. Calls whose frame was dequeued end with ErrConnLost, all others with ErrUnreachable.
func (s *session) end(reason error) {
	calls, dequeued := s.close(reason)
	lost := fmt.Errorf("%w: %v", ErrConnLost, reason) // not %w for the reason: Unsent may match it
	unsent := fmt.Errorf("%w: %w", ErrUnreachable, reason)
	for _, c := range calls {
		if c.frame <= dequeued {
			s.finish(c, wire.Response{}, lost)
		} else {
			s.finish(c, wire.Response{}, unsent)
		}
	}
}

// close refuses new requests. It returns the calls in flight, which the caller must finish, and the number of the last frame
// that may have been sent.
func (s *session) close(reason error) (calls map[uint64]*call, dequeued uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closeErr != nil {
		return nil, 0
	}
	s.closeErr = reason
	calls, s.calls = s.calls, nil
	return calls, s.out.close()
}

func (s *session) inFlight() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.calls)
}

// tick runs every PingInterval. It sends nothing: the acceptor answers any bytes with a pong, so only a silent stream needs a ping.
func (s *session) tick() wire.Kind {
	s.expire(time.Now())
	return wire.KindInvalid
}
