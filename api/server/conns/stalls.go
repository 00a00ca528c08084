package conns

import (
	"sync"
	"time"
)

// beatInterval is the resolution with which stalls are found.
const beatInterval = 50 * time.Millisecond

// stall is a period of at least lateAfter in which the process did not run, such as under SIGSTOP. The zero value is none.
type stall struct{ from, until time.Duration }

// stallClock tells the time since its creation, and finds stalls by a timer that fires late. The kernel's clocks cannot replace it: they
// date only the last bytes of a connection, and with TLS those are the alert with which the client closes.
type stallClock struct {
	origin time.Time

	mu      sync.Mutex    // guards the fields below
	timer   *time.Timer   // nil until start
	beat    time.Duration // when it last fired
	last    stall
	stopped bool
}

func (c *stallClock) now() time.Duration { return time.Since(c.origin) }

// start starts the timer for the first listener. A process on a network in memory is paused by its listener.
func (c *stallClock) start(listener any) {
	pausable, _ := listener.(interface{ AwaitResume() })
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer != nil || c.stopped {
		return
	}
	c.beat = c.now()
	c.timer = time.AfterFunc(beatInterval, func() {
		if pausable != nil {
			pausable.AwaitResume()
		}
		c.tick()
	})
}

func (c *stallClock) tick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		return
	}
	now := c.now()
	c.last = c.latestLocked(now)
	c.beat = now
	c.timer.Reset(beatInterval)
}

func (c *stallClock) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = true
	if c.timer != nil {
		c.timer.Stop()
	}
}

// latest returns the latest stall, even if the caller has woken from it before the timer.
func (c *stallClock) latest(now time.Duration) stall {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.latestLocked(now)
}

func (c *stallClock) latestLocked(now time.Duration) stall {
	if c.timer != nil && !c.stopped && now-c.beat >= lateAfter {
		return stall{from: c.beat, until: now}
	}
	return c.last
}

// lastAwake returns until when a goroutine that was waiting for an event would have got it at once. That is now, unless the process may
// still be catching up after a stall.
func (c *stallClock) lastAwake(now time.Duration) time.Duration {
	if s := c.latest(now); s.until > 0 && now-s.until < lateAfter {
		return s.from
	}
	return now
}

// LastAwake is stallClock.lastAwake for the present. It is the present for nil.
func (c *Open) LastAwake() time.Time {
	if c == nil {
		return time.Now()
	}
	clock := &c.limiter.clock
	return clock.origin.Add(clock.lastAwake(clock.now()))
}
