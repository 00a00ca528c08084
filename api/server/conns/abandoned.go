package conns

import (
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/network"
)

// This file decides whether a client has given its request up. ../DESIGN.md has the rule and its reasons.

const (
	// lateAfter is the age from which a request counts as given up if its client has closed the connection.
	lateAfter = 250 * time.Millisecond
	// replyGrace is how long an acknowledged reply vouches for a client that may have closed after reading it.
	replyGrace = 100 * time.Millisecond
	// leastWait tells a read that has waited for its bytes, or a request that has waited for its turn, from the noise of the scheduler.
	// It is also the coarsest resolution of the kernel's clocks.
	leastWait = 10 * time.Millisecond
	// ackCheck is the interval at which IsAbandoned looks for the acknowledgement of a reply.
	ackCheck = time.Millisecond
)

var _ traffic.Conn = (*Open)(nil)

// arrival says when bytes have reached the kernel, on the stallClock.
type arrival struct {
	// earliest is certain: the socket was empty at some time after it. On a connection that was idle it is far too early.
	earliest time.Duration
	// likely is right, unless a goroutine has waited long for a CPU while the process as a whole was running.
	likely time.Duration
}

// presence is what a connection knows about whether its client still waits.
type presence struct {
	mu      sync.Mutex    // guards the fields below
	next    arrival       // of the bytes that a read will find without waiting
	read    arrival       // of the bytes that were read last
	request arrival       // of the last byte of the current request
	readAt  time.Duration // of the last read
	began   time.Duration // when the bytes began to arrive that the client has sent without a pause or an answer in between
	resumed time.Duration // when the node last went on reading after a long wait within a request, such as for memory

	closeSeen  time.Duration // when the client's close was first seen; 0 until then
	stillReads bool          // its host has acknowledged a reply after that, so it had closed only its sending direction
	abandoned  bool          // it stays set, so that no write of a pipeline overtakes a refused one
}

// noteAccept dates the first bytes of a connection, which may have waited in the listener's queue during a stall.
func (c *Open) noteAccept() {
	clock := &c.limiter.clock
	now := clock.now()
	likely := clock.lastAwake(now)
	if likely < now {
		likely = max(likely, now-c.peerState().SinceSent)
	}
	c.presence.next = arrival{earliest: -lateAfter, likely: likely}
}

// noteRead dates the bytes of a read that began at the given time. drained says that it has left nothing in the socket.
func (c *Open) noteRead(began time.Duration, drained bool) {
	clock, p := &c.limiter.clock, &c.presence
	now := clock.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if now-began >= leastWait {
		p.next.likely = max(began, clock.lastAwake(now))
	}
	if answered := time.Duration(c.answered.Load()); answered >= p.readAt || p.next.likely-p.readAt >= lateAfter {
		p.began = max(p.next.likely, answered)
	} else if began-p.readAt >= lateAfter {
		p.resumed = began
	}
	p.read = p.next
	p.readAt = now
	if drained {
		p.next = arrival{earliest: began, likely: max(began, p.next.likely)}
	}
}

// Received says that the request which is served now ends within the bytes that were read so far. Later bytes do not make it younger.
func (c *Open) Received() {
	if c == nil {
		return
	}
	p, now := &c.presence, c.limiter.clock.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.request = p.read
	// The end of a large request waits at the client while the node stalls or does not read, and its host sends it even after the close.
	if now-p.began >= lateAfter && max(c.limiter.clock.latest(now).until, p.resumed) > p.began {
		p.request = arrival{earliest: p.began, likely: p.began}
	}
	// In a pipeline, the replies that follow a close tell what it means. So the close must be seen before the requests are old.
	if isPipelined := p.readAt < time.Duration(c.answered.Load()); isPipelined && now-p.readAt >= leastWait && !p.stillReads {
		p.observe(c.peerState(), now)
	}
}

// observe learns from the state of the peer whether it has closed, and whether it has taken a reply since.
func (p *presence) observe(s network.PeerState, now time.Duration) {
	switch {
	case !s.Closed:
	case p.closeSeen == 0:
		p.closeSeen = now
	case !s.Reset && !s.InFlight && now-s.SinceSent > p.closeSeen+leastWait:
		p.stillReads = true
	}
}

// verdict is what is known of the client of a request.
type verdict uint8

const (
	present verdict = iota
	gone
	undecided // until the client's host acknowledges a reply, or resets the connection
)

// MayBeAbandoned implements traffic.Conn. It is false for nil.
func (c *Open) MayBeAbandoned() bool { return c != nil && c.judge() != present }

// IsAbandoned implements traffic.Conn. It is false for nil.
func (c *Open) IsAbandoned() bool {
	if c == nil {
		return false
	}
	if v := c.judge(); v != undecided {
		return v == gone
	}
	s := c.peerState()
	for began := time.Now(); s.InFlight && !s.Reset && time.Since(began) < lateAfter; s = c.peerState() {
		time.Sleep(ackCheck)
	}
	p := &c.presence
	p.mu.Lock()
	defer p.mu.Unlock()
	p.abandoned = p.abandoned || s.InFlight || s.Reset
	p.stillReads = !p.abandoned
	return p.abandoned
}

// WasAbandoned reports whether a request on c was found to be abandoned. It is false for nil.
func (c *Open) WasAbandoned() bool {
	if c == nil {
		return false
	}
	c.presence.mu.Lock()
	defer c.presence.mu.Unlock()
	return c.presence.abandoned
}

// judge asks the kernel, unless the request is certainly young. So a connection that is in constant use costs no system call.
func (c *Open) judge() verdict {
	p, now := &c.presence, c.limiter.clock.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.abandoned:
		return gone
	case now-p.request.earliest < lateAfter:
		return present
	}
	s := c.peerState()
	p.observe(s, now)
	if !s.Closed || now-p.request.likely < lateAfter && s.SinceReceived < lateAfter {
		return present
	}
	v := p.judgeByReplies(s, c.limiter.clock.latest(now).until > now-s.SinceReceived)
	p.abandoned = v == gone
	return v
}

// judgeByReplies judges an old request of a client that has closed. It may be late only because it stands in a long pipeline, whose replies
// the client is reading. stalled says that the process has not run for a while since the client's last bytes.
func (p *presence) judgeByReplies(s network.PeerState, stalled bool) verdict {
	switch {
	case s.Reset, stalled:
		return gone
	case s.WindowFull: // a socket that is closed with unread bytes resets the connection
		return present
	case s.SinceSent >= lateAfter:
		return gone
	case p.stillReads:
		return present
	case s.InFlight:
		return undecided
	case s.SinceSent < replyGrace:
		return present
	}
	return gone
}
