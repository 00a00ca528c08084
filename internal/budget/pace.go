package budget

import (
	"sync"
	"time"
)

// While a pool is short, a client must send or receive what holds its memory at slowRate bytes a second. It starts with a lead of
// firstLead. A faster client gains up to maxLead, so that a pause of its own or of the network does not end a large transfer.
const (
	slowRate  = 1 << 20
	firstLead = time.Second
	maxLead   = 3 * time.Second
	slowCheck = 100 * time.Millisecond
)

// Pace watches a transfer from or to a client that holds memory of a pool. It is safe for concurrent use.
type Pace struct {
	pool  *Pool
	evict func()

	mu               sync.Mutex // guards the fields below
	due              time.Time  // from when the client is slow
	timer            *time.Timer
	stopped, evicted bool
}

// Pace calls evict, once, if a transfer is slow while others need the pool. evict must not block. The caller must call Stop.
func (p *Pool) Pace(evict func()) *Pace {
	t := &Pace{pool: p, evict: evict, due: time.Now().Add(firstLead)}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(firstLead, t.check)
	return t
}

// Allow gives the client the time for n bytes: for those of the next write, or of the last read.
func (t *Pace) Allow(n int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.due = now.Add(min(t.due.Sub(now), maxLead) + time.Duration(n)*time.Second/slowRate)
}

func (t *Pace) check() {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch left, p := time.Until(t.due), t.pool; {
	case t.stopped:
	case left > 0:
		t.timer.Reset(min(left, maxLead)) // Allow may shorten a longer lead
	case p.waiting.Load() == 0 && p.used.Load() < p.size:
		t.timer.Reset(slowCheck)
	default:
		t.evicted = true
		p.evicted.Add(1)
		t.evict()
	}
}

// Stop reports whether evict was called. It is not called afterwards.
func (t *Pace) Stop() (evicted bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.timer.Stop()
	return t.evicted
}

// EvictIfSlow is a Pace for a single write of n bytes. It returns its Stop.
func (p *Pool) EvictIfSlow(n int64, evict func()) (stop func() (evicted bool)) {
	t := p.Pace(evict)
	t.Allow(n)
	return t.Stop
}
