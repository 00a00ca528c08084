// Package deadline caches contexts with deadlines. The node does not use it: it saves less than a twentieth of a transaction's CPU time.
// It stays for programs that import it.
package deadline

import (
	"context"
	"sync"
	"time"
)

const (
	// Granularity is the maximum time by which a cached context ends late.
	Granularity = 50 * time.Millisecond
	// ExactBelow is the time below which a deadline is kept exactly, by a context that is not cached.
	ExactBelow = time.Second
)

// ContextCache returns the same context for similar deadlines. It is safe for concurrent use.
type ContextCache struct {
	parent    context.Context //nolint:containedctx // of all contexts in the cache
	startTime time.Time

	mu       sync.Mutex // guards contexts
	contexts map[time.Duration]cachedContext
}

// cachedContext is a context. Its key is its deadline as the time since startTime, a multiple of Granularity.
type cachedContext struct {
	ctx    context.Context //nolint:containedctx // it is cached
	cancel context.CancelFunc
}

// NewContextCache returns an empty cache, whose contexts are children of parent.
func NewContextCache(parent context.Context) *ContextCache {
	return &ContextCache{parent: parent, startTime: time.Now(), contexts: make(map[time.Duration]cachedContext)}
}

// Until returns a context with a deadline of at, or up to Granularity later if at is at least ExactBelow from now. The caller
// must call done after use. That does not end a context that others may have, too.
func (c *ContextCache) Until(at time.Time) (ctx context.Context, done context.CancelFunc) {
	if time.Until(at) < ExactBelow {
		return context.WithDeadline(c.parent, at)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	end := (at.Sub(c.startTime) + Granularity - 1).Truncate(Granularity)
	cached, ok := c.contexts[end]
	if !ok {
		c.removeEnded()
		cached.ctx, cached.cancel = context.WithDeadline(c.parent, c.startTime.Add(end))
		c.contexts[end] = cached
	}
	return cached.ctx, func() {}
}

// removeEnded removes contexts whose deadline has passed. So the cache has at most one context for each Granularity up to the
// latest deadline in use. The caller holds mu.
func (c *ContextCache) removeEnded() {
	for end, cached := range c.contexts {
		if cached.ctx.Err() != nil {
			cached.cancel()
			delete(c.contexts, end)
		}
	}
}
