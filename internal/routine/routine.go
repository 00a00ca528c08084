// Package routine has the waits and background goroutines that end with a context. It uses the clock of the Go runtime, so code that the
// simulator runs must use package sched instead.
package routine

import (
	"context"
	"iter"
	"sync"
	"time"
)

// Sleep waits for d. It reports false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Signal puts a token into a channel of capacity 1, unless there is one. It does not block.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Ticks yields the time at every interval, until ctx ends. It drops ticks for a slow caller, as time.Ticker does.
func Ticks(ctx context.Context, interval time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		for ticks := time.Tick(interval); ; {
			select {
			case <-ctx.Done():
				return
			case now := <-ticks:
				if !yield(now) {
					return
				}
			}
		}
	}
}

// Start runs fn in a goroutine. stop cancels fn's context and waits until fn has returned.
func Start(ctx context.Context, fn func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { fn(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// Await returns the results of a call that cannot be cancelled, such as a read of standard input. If ctx ends first, it returns the
// cause and leaves the call running, so it is only for a process that ends then.
func Await[T any](ctx context.Context, call func() (T, error)) (T, error) {
	var result, none T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = call()
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
}
