package server

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/budget"
)

// requestContexts makes the contexts of requests for single keys. Such a context ends after a timeout, or when the
// client disconnects. Unlike context.WithTimeout it has neither a timer nor a place among the children of its parent:
// one timer checks all contexts every scanInterval, so they may end that much late. context.WithTimeout needs nine
// allocations, which took 3 % of the CPU of a GET, and most requests end before either event.
type requestContexts struct {
	mu        sync.Mutex // guards what follows
	active    map[*requestContext]struct{}
	timer     *time.Timer // nil before the first context
	scheduled bool        // timer is running
}

const scanInterval = 50 * time.Millisecond

// requestContext is the context of one request.
type requestContext struct {
	budget.Context // of the HTTP request
	deadline       time.Time
	done           chan struct{} // closed after state was set
	state          atomic.Uint32
}

// Values of requestContext.state; it is 0 until the context has ended.
const (
	contextClosed uint32 = iota + 1 // by its handler
	timedOut
	clientGone // the client has disconnected, or the server stops
)

func newRequestContexts() *requestContexts {
	return &requestContexts{active: make(map[*requestContext]struct{})}
}

// open returns a context for a request. The caller must pass it to close.
func (c *requestContexts) open(request context.Context, timeout time.Duration) *requestContext {
	w := &requestContext{Context: budget.Context{Context: request}, deadline: time.Now().Add(timeout), done: make(chan struct{})}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.active[w] = struct{}{}
	if !c.scheduled {
		c.schedule()
	}
	return w
}

func (c *requestContexts) close(w *requestContext) {
	c.mu.Lock()
	delete(c.active, w)
	c.mu.Unlock()
	w.cancel(contextClosed)
}

// schedule starts the timer. mu is held.
func (c *requestContexts) schedule() {
	c.scheduled = true
	if c.timer == nil {
		c.timer = time.AfterFunc(scanInterval, c.scan)
	} else {
		c.timer.Reset(scanInterval)
	}
}

// scan ends the contexts that are due, and schedules the next scan while there are others.
func (c *requestContexts) scan() {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	for w := range c.active {
		switch {
		case w.Context.Err() != nil:
			w.cancel(clientGone)
		case !now.Before(w.deadline):
			w.cancel(timedOut)
		default:
			continue
		}
		delete(c.active, w) // in case its handler panicked and does not close it
	}
	if c.scheduled = len(c.active) > 0; c.scheduled {
		c.schedule()
	}
}

// cancel ends the context unless it has ended.
func (w *requestContext) cancel(why uint32) {
	if w.state.CompareAndSwap(0, why) {
		close(w.done)
	}
}

// Deadline implements context.Context.
func (w *requestContext) Deadline() (time.Time, bool) { return w.deadline, true }

// Done implements context.Context.
func (w *requestContext) Done() <-chan struct{} { return w.done }

// Err implements context.Context.
func (w *requestContext) Err() error {
	switch w.state.Load() {
	case 0:
		return nil
	case timedOut:
		return context.DeadlineExceeded
	case clientGone:
		return w.Context.Err()
	}
	return context.Canceled
}
