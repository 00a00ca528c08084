package membership

import (
	"context"
	"errors"
	"sync"

	"github.com/ringkv/ringkv/cluster/replication/meta"
)

// combiner applies the changes of a record that wait at the same time by one compare-and-set. Otherwise n changes would take n rounds,
// and up to n²/2 log entries of the size of the record, most of them in vain.
type combiner[T any] struct {
	update func(context.Context, func(*T) (*T, error)) (*T, error)
	turn   chan struct{} // holds a token while a caller writes

	mu      sync.Mutex // guards waiting
	waiting []*pendingChange[T]
}

type pendingChange[T any] struct {
	fn   func(*T) (*T, error)
	err  error
	done chan struct{} // closed once err is final
}

func newCombiner[T any](update func(context.Context, func(*T) (*T, error)) (*T, error)) *combiner[T] {
	return &combiner[T]{update: update, turn: make(chan struct{}, 1)}
}

// change is ClusterState.Change. fn may run on the goroutine of another caller, and even after ctx has ended.
func (c *combiner[T]) change(ctx context.Context, fn func(*T) (*T, error)) error {
	mine := &pendingChange[T]{fn: fn, done: make(chan struct{})}
	c.mu.Lock()
	c.waiting = append(c.waiting, mine)
	c.mu.Unlock()
	select {
	case c.turn <- struct{}{}:
		c.write(ctx) // it has taken mine, or an earlier one has
		<-c.turn
	case <-mine.done:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return mine.err
}

// write applies all changes that wait. One that fails is left out. If the write fails, all have its error.
func (c *combiner[T]) write(ctx context.Context) {
	c.mu.Lock()
	batch := c.waiting
	c.waiting = nil
	c.mu.Unlock()
	if len(batch) == 0 {
		return
	}
	_, err := c.update(ctx, func(record *T) (*T, error) {
		result := meta.ErrNoChange
		for _, p := range batch {
			var next *T
			if next, p.err = p.fn(record); p.err == nil {
				record, result = next, nil
			}
		}
		return record, result
	})
	for _, p := range batch {
		if err != nil || errors.Is(p.err, meta.ErrNoChange) {
			p.err = err
		}
		close(p.done)
	}
}
