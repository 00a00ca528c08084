package router

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/internal/load/budget"
)

// This file and rounds.go make concurrent calls to many nodes: one to each member (FanOut, FanOutOrFail), or one to each node that leads
// some of many partitions (AskShares, Rounds). For a single partition, use Router.Route.
//
// Every function returns only after all its calls have returned. Messages, time limits and memory accounting are the caller's.

// FanOut calls fn with 0 to n-1 concurrently.
func FanOut(n int, fn func(i int)) {
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { fn(i) })
	}
	calls.Wait()
}

// FanOutOrFail calls fn with 0 to n-1 concurrently, and waits for all calls. The first error cancels the others, and is returned.
//
// A lack of memory cancels nothing. The other nodes answer in any case, and their answers tell the claim how much the next run needs.
func FanOutOrFail(ctx context.Context, n int, fn func(ctx context.Context, i int) error) error {
	if n == 1 {
		return fn(ctx, 0)
	}
	calls, ctx := errgroup.WithContext(ctx)
	exhausted := make([]error, n)
	for i := range n {
		calls.Go(func() error {
			err := fn(ctx, i)
			if errors.Is(err, budget.ErrExhausted) {
				exhausted[i], err = err, nil
			}
			return err
		})
	}
	return cmp.Or(calls.Wait(), cmp.Or(exhausted...))
}
