package budget

import (
	"cmp"
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

// modest is the largest claim that may use the reserve of a pool, and overtake those that wait.
const modest = 256 << 10

// maxShareWaiters limits the queue of a share. Each waiter has a goroutine, of which the holders have a limited number together.
const maxShareWaiters = 512

// Pool is a number of bytes that requests share. An eighth of it is a reserve for modest claims. It is safe for concurrent use.
type Pool struct {
	size    int64
	parent  *Pool // of a share; its mu is locked after this one's
	owner   *Pool // of a quota
	used    atomic.Int64
	added   atomic.Int64 // of a share: the part of used that Add has counted
	modest  atomic.Int64 // the part of used that modest claims hold
	waiting atomic.Int64 // length of queue
	waits   atomic.Uint64
	refused atomic.Uint64
	evicted atomic.Uint64

	quotaBytes atomic.Int64 // the sum of used of all quotas, less what they have postponed
	postponed  atomic.Int64 // of a quota: the part of used that waits for the limit of its client, and has no memory yet

	mu     sync.Mutex // guards the fields below
	queue  list.List  // of *waiter: those that hold bytes, then the others in the order of arrival
	parked int64      // bytes that the waiters hold
	quick  int        // waiters that are modest
	// When the first of the queue was last served, and when a modest waiter was.
	moved, movedModest time.Time
	quotas             map[admission.Client]*quota
}

type waiter struct {
	held, want int64
	granted    chan struct{}
}

// NewPool returns a pool of size bytes.
func NewPool(size int64) *Pool { return &Pool{size: size} }

// Share returns a quarter of p for one of several holders, such as another node. A claim on the share takes from both. So a holder that
// keeps its memory for long waits for itself, and the others go on. A single claim may exceed the share while that is nearly free.
func (p *Pool) Share() *Pool { return &Pool{size: p.size / 4, parent: p} }

// whole returns the pool of a share or a quota, or else p.
func (p *Pool) whole() *Pool { return cmp.Or(p.parent, p.owner, p) }

// capacity returns the size. A quota has two thirds of what the other quotas leave of it.
func (p *Pool) capacity() int64 {
	if p.owner == nil {
		return p.size
	}
	others := p.owner.quotaBytes.Load() - (p.used.Load() - p.postponed.Load())
	return max(p.size-others, 0) / 3 * 2
}

// Size returns the size in bytes.
func (p *Pool) Size() int64 { return p.size }

// Used returns the bytes that are taken. They can exceed Size, by Add and by one request that has the pool to itself.
func (p *Pool) Used() int64 { return p.used.Load() }

func (p *Pool) reserve() int64 { return p.capacity() / 8 }

// Add counts n more bytes, whether they fit or not: they are for what cannot be refused. A negative n gives them back. What
// exceeds a share does not count in its pool, so the holder must bound that itself.
func (p *Pool) Add(n int64) {
	if p.parent != nil {
		added := p.added.Add(n)
		p.parent.Add(min(added, p.size) - min(added-n, p.size))
	}
	if p.used.Add(n); n < 0 {
		p.wake()
	}
}

// count records that a claim has want bytes instead of held.
func (p *Pool) count(held, want int64) {
	p.used.Add(want - held)
	if p.owner != nil {
		p.owner.quotaBytes.Add(want - held)
	}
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
	return used+want-held <= p.capacity()-p.reserve() || used-idle <= p.reserve()
}

// overtakes reports whether a claim is modest and has room. While others wait, modest claims have only the reserve: otherwise a steady
// stream of them would keep the pool full. mu is held.
func (p *Pool) overtakes(held, want int64) bool {
	return want <= modest && p.used.Load()+want-held <= p.capacity() && (p.queue.Len() == 0 || p.modest.Load()+want-held <= p.reserve())
}

// mayGrow reports whether a claim gets what it lacks without a wait. A claim that holds bytes overtakes the queue: the sooner it ends, the
// sooner they are free. mu is held.
func (p *Pool) mayGrow(held, want int64) bool {
	first := held > modest || p.queue.Len() == 0
	return first && p.fits(held, want, held) || p.overtakes(held, want)
}

// take takes what a claim lacks, if that needs no wait. mu is held.
func (p *Pool) take(held, want int64) bool {
	if !p.mayGrow(held, want) {
		return false
	}
	if p.parent != nil {
		p.parent.mu.Lock()
		defer p.parent.mu.Unlock()
		if !p.parent.take(held, want) {
			return false
		}
	}
	p.count(held, want)
	return true
}

// grant serves the waiters that fit, in their order. Behind one that does not fit, it serves only modest ones. mu is held.
func (p *Pool) grant() {
	var next *list.Element
	for e := p.queue.Front(); e != nil; e = next {
		w, _ := e.Value.(*waiter)
		switch next = e.Next(); {
		case e == p.queue.Front() && p.fits(w.held, w.want, p.parked), p.overtakes(w.held, w.want):
			if e == p.queue.Front() {
				p.moved = time.Now()
			}
			if w.want <= modest {
				p.movedModest = time.Now()
			}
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

// acquire is await for a share and then for its pool.
func (p *Pool) acquire(ctx context.Context, held, want int64, until time.Time) bool {
	if !p.await(ctx, held, want, until) {
		return false
	}
	if p.parent == nil || p.parent.await(ctx, held, want, until) {
		return true
	}
	p.count(want, held)
	p.wake()
	return false
}

// await takes what a claim lacks. It gives up if the queue stands still for MaxStall, when ctx ends, and at until unless that is zero.
func (p *Pool) await(ctx context.Context, held, want int64, until time.Time) bool {
	p.mu.Lock()
	if p.mayGrow(held, want) {
		p.count(held, want)
		p.mu.Unlock()
		return true
	}
	if p.parent != nil && p.queue.Len() >= maxShareWaiters {
		p.mu.Unlock()
		return false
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
	p.whole().waits.Add(1)
	p.grant() // wake may have seen no waiter
	p.mu.Unlock()
	p.sleep(ctx, w, until)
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

// sleep returns when a waiter is served or must give up.
func (p *Pool) sleep(ctx context.Context, w *waiter, until time.Time) {
	request := traffic.Of(ctx)
	request.Waited(traffic.Memory)
	request.Release()
	since := time.Now()
	for patience := p.patience(w, since, until); patience > 0; patience = p.patience(w, since, until) {
		select {
		case <-time.After(patience):
			continue
		case <-w.granted:
		case <-ctx.Done():
		}
		return
	}
}

// patience returns how much longer a waiter stays in the queue if that does not move.
func (p *Pool) patience(w *waiter, since, until time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	stalled := min(time.Since(since), time.Since(p.moved))
	if w.want <= modest {
		stalled = min(stalled, time.Since(p.movedModest))
	}
	if until.IsZero() {
		return MaxStall - stalled
	}
	return min(MaxStall-stalled, time.Until(until))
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
