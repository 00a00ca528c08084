package budget

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// modest is the largest claim that may use the reserve of a pool, and overtake those that wait.
const modest = 256 << 10

// Pool is a number of bytes that requests share. An eighth of it is a reserve for modest claims. It is safe for concurrent use.
type Pool struct {
	size    int64
	used    atomic.Int64
	modest  atomic.Int64 // the part of used that modest claims hold
	waiting atomic.Int64 // length of queue
	waits   atomic.Uint64
	refused atomic.Uint64
	evicted atomic.Uint64

	mu     sync.Mutex // guards the fields below
	queue  list.List  // of *waiter: those that hold bytes, then the others in the order of arrival
	parked int64      // bytes that the waiters hold
	quick  int        // waiters that are modest
}

type waiter struct {
	held, want int64
	granted    chan struct{}
}

// NewPool returns a pool of size bytes.
func NewPool(size int64) *Pool { return &Pool{size: size} }

// Size returns the size in bytes.
func (p *Pool) Size() int64 { return p.size }

// Used returns the bytes that are taken. They can exceed Size, by Add and by one request that has the pool to itself.
func (p *Pool) Used() int64 { return p.used.Load() }

func (p *Pool) reserve() int64 { return p.size / 8 }

// Add counts n more bytes, whether they fit or not: they are for what cannot be refused. A negative n gives them back.
func (p *Pool) Add(n int64) {
	if p.used.Add(n); n < 0 {
		p.wake()
	}
}

// count records that a claim has want bytes instead of held.
func (p *Pool) count(held, want int64) {
	p.used.Add(want - held)
	if held <= modest {
		p.modest.Add(-held)
	}
	if want <= modest {
		p.modest.Add(want)
	}
}

// wake serves the waiters after bytes were given back.
func (p *Pool) wake() {
	if p.waiting.Load() > 0 {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.grant()
	}
}

// fits reports whether a claim may grow from held to want bytes. If the rest of the pool is nearly free, apart from idle bytes, it may
// grow to any size: otherwise a claim that is larger than the pool would never be served.
func (p *Pool) fits(held, want, idle int64) bool {
	used := p.used.Load()
	return used+want-held <= p.size-p.reserve() || used-idle <= p.reserve()
}

// overtakes reports whether a claim is modest and has room. While others wait, modest claims have only the reserve: otherwise a steady
// stream of them would keep the pool full. mu is held.
func (p *Pool) overtakes(held, want int64) bool {
	return want <= modest && p.used.Load()+want-held <= p.size && (p.queue.Len() == 0 || p.modest.Load()+want-held <= p.reserve())
}

// tryGrow takes what a claim lacks, if that needs no wait. A claim that holds bytes overtakes the queue: the sooner it ends, the sooner
// they are free. mu is held.
func (p *Pool) tryGrow(held, want int64) bool {
	first := held > modest || p.queue.Len() == 0
	if first && p.fits(held, want, held) || p.overtakes(held, want) {
		p.count(held, want)
		return true
	}
	return false
}

// grant serves the waiters that fit, in their order. Behind one that does not fit, it serves only modest ones. mu is held.
func (p *Pool) grant() {
	var next *list.Element
	for e := p.queue.Front(); e != nil; e = next {
		w, _ := e.Value.(*waiter)
		switch next = e.Next(); {
		case e == p.queue.Front() && p.fits(w.held, w.want, p.parked), p.overtakes(w.held, w.want):
			p.count(w.held, w.want)
			p.dequeue(e, w)
			close(w.granted)
		case p.quick == 0 || w.want <= modest:
			return
		}
	}
}

func (p *Pool) dequeue(e *list.Element, w *waiter) {
	p.queue.Remove(e)
	p.waiting.Add(-1)
	p.parked -= w.held
	if w.want <= modest {
		p.quick--
	}
}

// await takes what a claim lacks. It reports false if that has not happened within patience, or when ctx ends.
func (p *Pool) await(ctx context.Context, held, want int64, patience time.Duration) bool {
	p.mu.Lock()
	if p.tryGrow(held, want) {
		p.mu.Unlock()
		return true
	}
	w := &waiter{held: held, want: want, granted: make(chan struct{})}
	e := p.queue.PushBack(w)
	if held > 0 {
		p.queue.MoveToFront(e)
	}
	p.parked += held
	if want <= modest {
		p.quick++
	}
	p.waiting.Add(1)
	p.waits.Add(1)
	p.grant() // wake may have seen no waiter
	p.mu.Unlock()

	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-w.granted:
		return true
	case <-timer.C:
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-w.granted:
		return true
	default:
	}
	p.dequeue(e, w)
	p.grant()
	return false
}

// While a pool is short, a client has slowGrace, and a second for each slowRate bytes, to send or receive what holds its memory.
const (
	slowGrace = time.Second
	slowRate  = 1 << 20
	slowCheck = 100 * time.Millisecond
)

// EvictIfSlow watches the transfer of n bytes from or to a client. It calls evict, once, if that is slow while others need the pool.
// evict must not block. It is not called after stop has returned; stop reports whether it was.
func (p *Pool) EvictIfSlow(n int64, evict func()) (stop func() (evicted bool)) {
	var state struct {
		sync.Mutex
		timer            *time.Timer
		stopped, evicted bool
	}
	state.Lock()
	defer state.Unlock()
	state.timer = time.AfterFunc(slowGrace+time.Duration(n)*(time.Second/slowRate), func() {
		state.Lock()
		defer state.Unlock()
		switch {
		case state.stopped:
		case p.waiting.Load() == 0 && p.used.Load() < p.size:
			state.timer.Reset(slowCheck)
		default:
			state.evicted = true
			p.evicted.Add(1)
			evict()
		}
	})
	return func() bool {
		state.Lock()
		defer state.Unlock()
		state.stopped = true
		state.timer.Stop()
		return state.evicted
	}
}

// Stats has the totals of a pool since its creation.
type Stats struct {
	Waits   uint64 // claims that had to wait
	Refused uint64 // claims that got ErrExhausted after their wait
	Evicted uint64 // slow clients
}

// Stats returns the totals.
func (p *Pool) Stats() Stats {
	return Stats{Waits: p.waits.Load(), Refused: p.refused.Load(), Evicted: p.evicted.Load()}
}
