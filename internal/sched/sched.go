// Package sched is the only way by which simulated code gets time, goroutines and random seeds, and the only way by which it waits.
// A node uses System. The simulator has a Scheduler that runs one goroutine at a time in virtual time, so a seed repeats a run.
//
// Code that takes a Scheduler must follow three rules:
//
//   - It blocks only in Scheduler.Wait, or in an interface that its caller implements. It has no go statement, and no select
//     that blocks.
//   - It holds no mutex while it blocks.
//   - Nothing that it does depends on the order of a map.
package sched

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// Scheduler runs goroutines and timers by one clock.
type Scheduler interface {
	Now() time.Time
	// Go runs fn in a new goroutine.
	Go(fn func())
	// AfterFunc is like time.AfterFunc, but fn must not block.
	AfterFunc(d time.Duration, fn func()) Timer
	// WithDeadline is like context.WithDeadline.
	WithDeadline(ctx context.Context, at time.Time) (context.Context, context.CancelFunc)
	// Wait receives from one of the channels, and returns 0 for a, 1 for b and 2 for c. A nil channel is never ready.
	Wait(a, b, c <-chan struct{}) int
	// Seed returns a random number that need not be secret.
	Seed() uint64
}

// Timer is like time.Timer.
type Timer interface {
	Reset(d time.Duration) bool
	Stop() bool
}

// System is the Scheduler of the Go runtime.
type System struct{}

// Now implements Scheduler.
func (System) Now() time.Time { return time.Now() }

// Go implements Scheduler.
func (System) Go(fn func()) { go fn() }

// AfterFunc implements Scheduler.
func (System) AfterFunc(d time.Duration, fn func()) Timer { return time.AfterFunc(d, fn) }

// WithDeadline implements Scheduler.
func (System) WithDeadline(ctx context.Context, at time.Time) (context.Context, context.CancelFunc) {
	return context.WithDeadline(ctx, at)
}

// Wait implements Scheduler.
func (System) Wait(a, b, c <-chan struct{}) int {
	select {
	case <-a:
		return 0
	case <-b:
		return 1
	case <-c:
		return 2
	}
}

// Seed implements Scheduler.
func (System) Seed() uint64 { return rand.Uint64() }

// WithTimeout is like context.WithTimeout.
func WithTimeout(ctx context.Context, s Scheduler, d time.Duration) (context.Context, context.CancelFunc) {
	return s.WithDeadline(ctx, s.Now().Add(d))
}

// Sleep waits for d. It returns false if ctx has ended.
func Sleep(ctx context.Context, s Scheduler, d time.Duration) bool {
	timer, cancel := WithTimeout(ctx, s, d)
	defer cancel()
	s.Wait(timer.Done(), nil, nil)
	return ctx.Err() == nil
}

// Parallel calls fn with 0 to n-1 concurrently, and waits for all calls. The first error cancels the others, and is returned.
func Parallel(ctx context.Context, s Scheduler, n int, fn func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first struct {
		sync.Once
		err error
	}
	done := make(chan struct{}, n)
	for i := range n {
		s.Go(func() {
			if err := fn(ctx, i); err != nil {
				first.Do(func() { first.err = err })
				cancel()
			}
			done <- struct{}{}
		})
	}
	for range n {
		s.Wait(done, nil, nil)
	}
	return first.err
}
