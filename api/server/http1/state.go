package http1

import "time"

// The state of a connection consists of its phase in the lowest bits, and of the number of its requests so far. The goroutine of
// the connection changes between waiting and serving. The scan changes to slow, and to ended if the connection is idle for too long.
// A connection that is taken back from net/http starts in serving.
//
//	waiting ──► serving ──► waiting
//	   │           └──► slow ──► waiting
//	   └──► ended ◄──────┘ (handed over)
const (
	waiting    uint64 = iota // for the next request
	serving                  // a request
	slow                     // a request that was already served at the last scan; it has deadlines, and the scan checks its client
	ended                    // closed while waiting, or handed over
	oneRequest               // the unit of the number of requests
	phaseMask  = oneRequest - 1
)

// startRequest changes from waiting to serving. It returns false if the connection was closed meanwhile.
func (c *conn) startRequest() bool {
	state := c.state.Load()
	if state&phaseMask != waiting || !c.state.CompareAndSwap(state, state+oneRequest+serving) {
		return false
	}
	if c.server.slowScan.Load() {
		c.server.scanSoon()
	}
	return true
}

// endRequest changes back to waiting. It returns false if the server is stopping and the connection must end.
func (c *conn) endRequest() bool {
	c.complete.Store(false) // before the state is read: from now on, no readAhead begins
	state := c.state.Load()
	if state&phaseMask == slow {
		c.endReadAhead()
	}
	if state&phaseMask != serving || !c.state.CompareAndSwap(state, state-serving+waiting) {
		c.setPhase(waiting)
	}
	return !c.server.stopping.Load() // Shutdown sets it before it closes waiting connections
}

// closeIdle closes the connection if it is waiting and its state is still the given one. It reports whether it did.
func (c *conn) closeIdle(state uint64) bool {
	if !c.endWaiting(state) {
		return false
	}
	c.interrupt()
	return true
}

// endWaiting changes from waiting to ended, if the state is still the given one. It reports whether it did.
func (c *conn) endWaiting(state uint64) bool {
	return state&phaseMask == waiting && c.state.CompareAndSwap(state, state-waiting+ended)
}

// setDeadlines sets the deadlines of a request that has been served since the given time. If a part of its body is
// still missing, the read fails, and the connection is handed over.
func (c *conn) setDeadlines(state uint64, since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if state&phaseMask != serving || !c.state.CompareAndSwap(state, state-serving+slow) {
		return
	}
	_ = c.sock.SetReadDeadline(since)
	switch timeout := c.server.http.WriteTimeout; {
	case c.writeDeadlineFor == state/oneRequest:
		_ = c.sock.SetWriteDeadline(c.writeDeadline)
	case timeout > 0:
		_ = c.sock.SetWriteDeadline(since.Add(timeout))
	}
}

// setPhase changes the phase, and removes the deadlines that setDeadlines has set.
func (c *conn) setPhase(phase uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.state.Load()
	if state&phaseMask == slow {
		_ = c.sock.SetDeadline(time.Time{})
	}
	c.state.Store(state - state&phaseMask + phase)
}

// setWriteDeadline sets the write deadline of the current response. It only calls the socket if the request is slow,
// which is rare.
func (c *conn) setWriteDeadline(until time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	state := c.state.Load()
	c.writeDeadline, c.writeDeadlineFor = until, state/oneRequest
	if state&phaseMask == slow {
		return c.sock.SetWriteDeadline(until)
	}
	return nil
}
