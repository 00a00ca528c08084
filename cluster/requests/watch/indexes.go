package watch

import (
	"context"
	"sync"
	"time"
)

// indexReader calls Cluster.AppliedIndexes for several callers at once. A caller gets the result of a read that started after its
// call.
type indexReader struct {
	mu      sync.Mutex // guards the fields below
	running bool
	next    *indexRead // the read that has not started yet, nil if no one waits for it
}

type indexRead struct {
	done    chan struct{} // closed when the fields below are set
	indexes []uint64
	err     error
}

// indexTimeout limits one read, independent of the contexts of its callers.
const indexTimeout = 10 * time.Second

func (r *indexReader) read(ctx context.Context, h *Hub) ([]uint64, error) {
	r.mu.Lock()
	if r.next == nil {
		r.next = &indexRead{done: make(chan struct{})}
	}
	mine := r.next
	if !r.running {
		if !h.spawn(func() { r.run(h) }) {
			r.mu.Unlock()
			return nil, ErrClosed
		}
		r.running = true
	}
	r.mu.Unlock()
	select {
	case <-mine.done:
		return mine.indexes, mine.err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-h.ctx.Done():
		return nil, ErrClosed
	}
}

// run reads until no caller is waiting.
func (r *indexReader) run(h *Hub) {
	for {
		r.mu.Lock()
		current := r.next
		r.next, r.running = nil, current != nil
		r.mu.Unlock()
		if current == nil {
			return
		}
		ctx, cancel := context.WithTimeout(h.ctx, indexTimeout)
		current.indexes, current.err = h.cluster.AppliedIndexes(ctx)
		cancel()
		close(current.done)
	}
}

// spawn runs fn in a goroutine that Close waits for. It returns false if the hub is closed.
func (h *Hub) spawn(fn func()) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return false
	}
	h.tasks.Go(fn)
	return true
}
