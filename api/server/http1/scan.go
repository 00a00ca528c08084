package http1

import "time"

// Connections have no timers of their own. Instead, one timer scans all of them: every scanInterval, or every idleScanInterval while
// none is busy, unless a time limit is shorter. A state that is the same as at the last scan has lasted for at least that time.
const (
	scanInterval     = 50 * time.Millisecond
	idleScanInterval = time.Second
)

// due is a connection whose state has not changed since the given time.
type due struct {
	conn  *conn
	state uint64
	since time.Time
}

// scan closes idle connections, sets deadlines for slow requests, and cancels requests whose client has disconnected.
func (s *Server) scan() {
	for _, d := range s.findDue(time.Now()) {
		if d.state&phaseMask == waiting {
			d.conn.closeIdle(d.state)
			continue
		}
		d.conn.setDeadlines(d.state, d.since)
		if time.Since(d.since) >= s.CloseGrace {
			d.conn.checkClient()
		}
	}
}

// findDue returns the connections that scan must handle, and sets the timer for the next scan.
func (s *Server) findDue(now time.Time) (all []due) {
	s.mu.Lock()
	defer s.mu.Unlock()
	busy := false
	for c := range s.conns {
		state := c.state.Load()
		busy = busy || state&phaseMask != waiting
		switch {
		case state != c.seen && state&phaseMask != slow:
			c.seen, c.since, c.next = state, now, now
		case state&phaseMask == waiting && now.Sub(c.since) < s.idleTimeout(state), now.Before(c.next):
		default:
			all = append(all, due{c, state, c.since})
			// Check long requests less often. Checking thousands of them in each scan would take a fifth of a CPU core.
			age := now.Sub(c.since)
			c.next = now.Add(max(age/8, min(age, time.Second/2)))
		}
	}
	s.slowScan.Store(!busy)
	if !busy && s.anyBusy() { // a connection that became busy before slowScan was set did not call scanSoon
		s.slowScan.Store(false)
	}
	s.scanning = len(s.conns) > 0
	s.setTimer()
	return all
}

// anyBusy reports whether a connection serves a request. The caller must hold mu.
func (s *Server) anyBusy() bool {
	for c := range s.conns {
		if c.state.Load()&phaseMask != waiting {
			return true
		}
	}
	return false
}

// idleTimeout returns how long a connection in this state may wait for a request.
func (s *Server) idleTimeout(state uint64) time.Duration {
	limit := s.http.IdleTimeout
	if state < oneRequest {
		limit = s.http.ReadHeaderTimeout
	}
	if limit <= 0 {
		limit = s.http.ReadTimeout
	}
	if limit <= 0 {
		return 1<<63 - 1
	}
	return limit
}

// setTimer sets the timer for the next scan, if there are connections. The caller must hold mu.
func (s *Server) setTimer() {
	after := scanInterval
	if s.slowScan.Load() {
		after = max(scanInterval, min(idleScanInterval, s.idleTimeout(0), s.idleTimeout(oneRequest)))
	}
	switch {
	case !s.scanning:
	case s.timer == nil:
		s.timer = time.AfterFunc(after, s.scan)
	default:
		s.timer.Reset(after)
	}
}

// scanSoon changes to the short scan interval when a connection becomes busy.
func (s *Server) scanSoon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.slowScan.CompareAndSwap(true, false) {
		s.setTimer()
	}
}
