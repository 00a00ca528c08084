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
//
// Only the time in which the node waits for the client counts. Pace samples that, and reads no clock: a check that finds the node waiting
// costs the client slowCheck, however late it runs. For example, a node gets no CPU for 5 s during an upload. That costs the client nothing
// if its bytes lie unread in the socket, and 100 ms otherwise.
type Pace struct {
	pool  *Pool
	quota *Pool // nil for none
	waits func() bool
	evict func()

	mu               sync.Mutex    // guards the fields below
	lead             time.Duration // how much longer the node may wait before the client is slow
	timer            *time.Timer
	stopped, evicted bool
}

// Pace calls evict, once, if a transfer is slow while others need the pool. waits reports whether the transfer cannot go on until the
// client acts. Both run in another goroutine, and must not block. The caller must call Stop.
func (p *Pool) Pace(waits func() bool, evict func()) *Pace {
	return (&Pace{pool: p, waits: waits, evict: evict}).start()
}

func (t *Pace) start() *Pace {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lead = firstLead
	t.timer = time.AfterFunc(slowCheck, t.check)
	return t
}

// Allow gives the client the time for n bytes: for those of the next write, or of the last read.
func (t *Pace) Allow(n int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lead = min(t.lead, maxLead) + time.Duration(n)*time.Second/slowRate
}

func (t *Pace) check() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return
	}
	p := t.pool
	needed := p.waiting.Load() > 0 || p.used.Load() >= p.size || t.quota != nil && t.quota.waiting.Load() > 0
	if (needed || t.lead > 0) && t.waits() { // a stalled client that disturbs nobody costs no system call
		t.lead -= slowCheck
		t.evicted = needed && t.lead <= 0
	}
	if !t.evicted {
		t.timer.Reset(slowCheck)
		return
	}
	p.evicted.Add(1)
	t.evict()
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
func (p *Pool) EvictIfSlow(n int64, waits func() bool, evict func()) (stop func() (evicted bool)) {
	t := p.Pace(waits, evict)
	t.Allow(n)
	return t.Stop
}
