package budget

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"
)

// Claim is the memory of one request. Its owner must call Release. Take may be called from several goroutines at once; the other
// methods only while nothing else uses the claim. A nil Claim, and one without a Pool, allow everything.
type Claim struct {
	Pool *Pool

	need  atomic.Int64 // what the request uses
	held  atomic.Int64 // what it has of the pool
	short atomic.Bool  // a Take has returned ErrExhausted
	body  *body        // nil unless it uses a quota
}

func (c *Claim) unlimited() bool { return c == nil || c.Pool == nil }

// Limit returns the most that Take allows in total.
func (c *Claim) Limit() int64 {
	if c.unlimited() {
		return math.MaxInt64
	}
	return c.Pool.whole().size
}

// Bytes returns what the request uses.
func (c *Claim) Bytes() int64 {
	if c.unlimited() {
		return 0
	}
	return c.need.Load()
}

// Overdrawn reports whether more than the whole pool is in use.
func (c *Claim) Overdrawn() bool { return !c.unlimited() && c.Pool.Used() > c.Pool.size }

// Take adds n bytes without waiting, so the caller may have a view of the engine open. After an error the caller must give up, and
// return it to Run. Errors: ErrExhausted, ErrTooLarge.
func (c *Claim) Take(n int64) error {
	if c.unlimited() {
		return nil
	}
	need := c.need.Add(n)
	if need <= Small || need <= c.held.Load() {
		return nil
	}
	p := c.Pool
	if need > c.Limit() {
		return ErrTooLarge
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if held := c.held.Load(); need > held {
		if !p.take(held, need) {
			c.short.Store(true)
			return ErrExhausted
		}
		c.held.Store(need)
	}
	return nil
}

// Wait adds n bytes, and waits for them. If they exceed the pool, it waits until that is nearly free. It gives up if the queue stands still
// for MaxStall, or after three quarters of the time that ctx has left: the request needs the rest for its work. Error: ErrExhausted, also
// if ctx ends.
func (c *Claim) Wait(ctx context.Context, n int64) error { return c.WaitWithin(ctx, n, 0) }

// WaitWithin is Wait for a request whose timeout is not the deadline of ctx yet. 0 means that it is.
func (c *Claim) WaitWithin(ctx context.Context, n int64, timeout time.Duration) error {
	if c.unlimited() {
		return nil
	}
	if need := c.need.Load() + n; need > Small {
		if err := c.await(ctx, need, timeout); err != nil {
			return err
		}
	}
	c.need.Add(n)
	return nil
}

func (c *Claim) await(ctx context.Context, want int64, timeout time.Duration) error {
	held := c.held.Load()
	if want <= held {
		return nil
	}
	if deadline, ok := ctx.Deadline(); ok && timeout == 0 {
		timeout = max(time.Until(deadline), 1)
	}
	var until time.Time
	if timeout > 0 {
		until = time.Now().Add(timeout / 4 * 3)
	}
	if !c.Pool.acquire(ctx, held, want, until) {
		c.Pool.whole().refused.Add(1)
		return ErrExhausted
	}
	c.held.Store(want)
	return nil
}

// Run calls read, which learns only on its way how much it must Take. If read returns ErrExhausted, it must have had no effect and
// keep nothing. Run then gives back what read has taken, waits for twice what it needed, and calls it again. So after a few calls it has
// enough, or the whole pool. It waits as Wait does.
func (c *Claim) Run(ctx context.Context, read func() error) error {
	before := c.Bytes()
	for {
		err := read()
		if err == nil || c.unlimited() || !errors.Is(err, ErrExhausted) {
			return err
		}
		if !c.short.Swap(false) { // no Take has failed, but a Wait
			return err
		}
		want := min(2*c.need.Load(), c.Limit())
		c.Set(before)
		if err := c.await(ctx, want, 0); err != nil {
			return err
		}
	}
}

// Set says that the request uses n bytes from now on. It gives back the rest, or takes what is missing whether it fits or not: the
// result of a write that has happened cannot be refused.
func (c *Claim) Set(n int64) {
	if c.unlimited() {
		return
	}
	c.need.Store(n)
	if n <= Small {
		n = 0
	}
	if held := c.held.Load(); held != n {
		c.held.Store(n)
		for p := c.Pool; p != nil; p = p.parent {
			p.count(held, n)
			p.wake()
		}
	}
	c.shrinkBody(n)
}

// Reuse says that the request uses only n bytes now. The claim keeps the rest for further calls of Take.
func (c *Claim) Reuse(n int64) {
	if !c.unlimited() {
		c.need.Store(n)
	}
}

// Release gives everything back. The claim may be used again.
func (c *Claim) Release() { c.Set(0) }

// Context is the context of a request with its Claim, for the code that reads on its behalf.
type Context struct {
	context.Context
	Claim Claim
}

type claimKey struct{}

// NewContext returns a context with an empty claim on p.
func NewContext(parent context.Context, p *Pool) *Context {
	return &Context{Context: parent, Claim: Claim{Pool: p}}
}

// Value implements context.Context.
func (c *Context) Value(key any) any {
	if key == (claimKey{}) {
		return &c.Claim
	}
	return c.Context.Value(key)
}

// Of returns the claim of a request, nil if it has none.
func Of(ctx context.Context) *Claim {
	c, _ := ctx.Value(claimKey{}).(*Claim)
	return c
}
