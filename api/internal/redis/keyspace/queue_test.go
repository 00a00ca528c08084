package keyspace_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/ringkv/ringkv/api/internal/redis/keyspace"
	"github.com/ringkv/ringkv/internal/budget"
)

// TestWaitingJobsLeaveMemoryForTheFirst: the arguments of a crowd would fill the pool. Those that fit into half of it must succeed.
func TestWaitingJobsLeaveMemoryForTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const argument, jobs = 1 << 20, 32
		limited, cancel := context.WithTimeout(t.Context(), keyspace.Timeout)
		defer cancel()
		db, pool := keyspace.New(new(counterStore)), budget.NewPool(jobs*argument)
		var running sync.WaitGroup
		defer running.Wait()
		for i := range jobs {
			running.Go(func() {
				ctx := budget.NewContext(limited, pool)
				defer ctx.Claim.Release()
				err := ctx.Claim.Wait(ctx, argument)
				if err == nil {
					err = db.Run(ctx, counterJob(ctx, t, db, "add"))[0].Err
				}
				if err != nil && (i <= jobs/2 || !errors.Is(err, budget.ErrExhausted)) {
					t.Errorf("job %d: %v", i, err)
				}
			})
			synctest.Wait()
		}
	})
}
